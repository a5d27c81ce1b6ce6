//! The standard's entry points. This file and `host.rs` have all the unsafe code of the crate.
//!
//! # Safety
//!
//! Every unsafe function here relies on what PKCS#11 demands of the host: a pointer is null, or it is
//! aligned and valid for its stated length until the call returns. Buffers for output may be
//! uninitialised, so they are only written, and never through a reference.
#![allow(unsafe_code, unsafe_op_in_unsafe_fn)]
#![expect(non_snake_case, reason = "the entry points have the standard's names")]

mod host;

use std::ffi::CStr;
use std::ptr;

use cryptoki_sys::*;

use crate::descriptions;
use crate::failure::{Failure, Result, require};
use crate::function_list::function_list;
use crate::library::{Library, Slot};
use crate::log::{self, run_logged};
use crate::mechanism::{MAX_CONTEXT_LEN, Mechanism, Parameter};
use crate::sessions::{NextStep, Session};

type Handle = CK_ULONG;

static FUNCTIONS_2_40: CK_FUNCTION_LIST = function_list!(2.40);
static FUNCTIONS_3_0: CK_FUNCTION_LIST_3_0 = function_list!(3.0);
static FUNCTIONS_3_2: CK_FUNCTION_LIST_3_2 = function_list!(3.2);
const INTERFACE_NAME: &CStr = c"PKCS 11";
const INTERFACES: &[CK_INTERFACE] =
    &[interface(&FUNCTIONS_3_2), interface(&FUNCTIONS_3_0), interface(&FUNCTIONS_2_40)];

const fn interface<Table>(table: &'static Table) -> CK_INTERFACE {
    CK_INTERFACE {
        pInterfaceName: INTERFACE_NAME.as_ptr().cast_mut().cast(),
        pFunctionList: ptr::from_ref(table).cast_mut().cast(),
        flags: 0,
    }
}

#[unsafe(no_mangle)]
unsafe extern "C" fn C_GetFunctionList(list: *mut *mut CK_FUNCTION_LIST) -> CK_RV {
    run_logged("C_GetFunctionList", || write(list, || Ok((&raw const FUNCTIONS_2_40).cast_mut())))
}

#[unsafe(no_mangle)]
unsafe extern "C" fn C_GetInterfaceList(list: *mut CK_INTERFACE, count: *mut CK_ULONG) -> CK_RV {
    run_logged("C_GetInterfaceList", || write_list(INTERFACES, list, count))
}

#[unsafe(no_mangle)]
unsafe extern "C" fn C_GetInterface(
    name: *mut u8,
    version: *mut CK_VERSION,
    interface: *mut *mut CK_INTERFACE,
    flags: CK_FLAGS,
) -> CK_RV {
    let is_wanted = |offered: &&CK_INTERFACE| {
        // Each table begins with the two bytes of its version.
        let offered_version = offered.pFunctionList.cast::<[u8; 2]>().read();
        (name.is_null() || CStr::from_ptr(name.cast()) == INTERFACE_NAME)
            && (version.is_null() || version.cast::<[u8; 2]>().read() == offered_version)
            && flags & !offered.flags == 0
    };
    run_logged("C_GetInterface", || {
        let found = INTERFACES.iter().find(is_wanted).ok_or(Failure::routine(CKR_ARGUMENTS_BAD))?;
        write(interface, || Ok(ptr::from_ref(found).cast_mut()))
    })
}

unsafe extern "C" fn C_Initialize(arguments: CK_VOID_PTR) -> CK_RV {
    run_logged("C_Initialize", || {
        log::capture_panics();
        host::register_fork_handlers()?;
        Library::initialize(arguments.cast::<CK_C_INITIALIZE_ARGS>().as_ref(), &host::describe())
    })
}

extern "C" fn C_Finalize(reserved: CK_VOID_PTR) -> CK_RV {
    run_logged("C_Finalize", || {
        let library = Library::current()?;
        require!(reserved.is_null(), CKR_ARGUMENTS_BAD, "pReserved is not null");
        library.finalize()
    })
}

unsafe extern "C" fn C_GetInfo<const MAJOR: u8, const MINOR: u8>(info: *mut CK_INFO) -> CK_RV {
    run_logged("C_GetInfo", || {
        Library::current()?;
        write(info, || Ok(descriptions::of_library(CK_VERSION { major: MAJOR, minor: MINOR })))
    })
}

unsafe extern "C" fn C_GetSlotList(_: CK_BBOOL, list: *mut Handle, count: *mut CK_ULONG) -> CK_RV {
    run_logged("C_GetSlotList", || write_list(Library::current()?.slot_ids(), list, count))
}

unsafe extern "C" fn C_GetSlotInfo(slot: Handle, info: *mut CK_SLOT_INFO) -> CK_RV {
    in_slot("C_GetSlotInfo", slot, |_| write(info, || Ok(descriptions::of_slot())))
}

unsafe extern "C" fn C_GetTokenInfo(slot: Handle, info: *mut CK_TOKEN_INFO) -> CK_RV {
    in_slot("C_GetTokenInfo", slot, |slot| {
        write(info, || Ok(descriptions::of_token(&slot.sessions)))
    })
}

unsafe extern "C" fn C_GetMechanismList(
    slot: Handle,
    list: *mut CK_MECHANISM_TYPE,
    count: *mut CK_ULONG,
) -> CK_RV {
    in_slot("C_GetMechanismList", slot, |slot| write_list(&slot.token.mechanisms(), list, count))
}

unsafe extern "C" fn C_GetMechanismInfo(
    slot: Handle,
    mechanism: CK_MECHANISM_TYPE,
    info: *mut CK_MECHANISM_INFO,
) -> CK_RV {
    in_slot("C_GetMechanismInfo", slot, |slot| write(info, || slot.token.mechanism_info(mechanism)))
}

unsafe extern "C" fn C_OpenSession(
    slot: Handle,
    flags: CK_FLAGS,
    _application: CK_VOID_PTR,
    _notify: CK_NOTIFY,
    session: *mut Handle,
) -> CK_RV {
    in_slot("C_OpenSession", slot, |slot| write(session, || slot.sessions.open(flags)))
}

extern "C" fn C_CloseSession(session: Handle) -> CK_RV {
    in_session("C_CloseSession", session, |slot, _| slot.sessions.close(session))
}

extern "C" fn C_CloseAllSessions(slot: Handle) -> CK_RV {
    in_slot("C_CloseAllSessions", slot, |slot| {
        slot.sessions.close_all();
        Ok(())
    })
}

unsafe extern "C" fn C_GetSessionInfo(session: Handle, info: *mut CK_SESSION_INFO) -> CK_RV {
    in_session("C_GetSessionInfo", session, |slot, session| {
        write(info, || Ok(descriptions::of_session(&slot.sessions, session)))
    })
}

extern "C" fn C_SessionCancel(session: Handle, flags: CK_FLAGS) -> CK_RV {
    in_session("C_SessionCancel", session, |_, session| {
        session.cancel(flags);
        Ok(())
    })
}

extern "C" fn C_Login(session: Handle, user: CK_USER_TYPE, _pin: *mut u8, _: CK_ULONG) -> CK_RV {
    in_session("C_Login", session, |slot, _| slot.sessions.log_in(user))
}

extern "C" fn C_LoginUser(
    session: Handle,
    user: CK_USER_TYPE,
    _pin: *mut u8,
    _pin_len: CK_ULONG,
    _name: *mut u8,
    _name_len: CK_ULONG,
) -> CK_RV {
    in_session("C_LoginUser", session, |slot, _| slot.sessions.log_in(user))
}

extern "C" fn C_Logout(session: Handle) -> CK_RV {
    in_session("C_Logout", session, |slot, _| slot.sessions.log_out())
}

/// Fills in every attribute that it can, even if another one fails.
unsafe extern "C" fn C_GetAttributeValue(
    session: Handle,
    object: Handle,
    template: *mut CK_ATTRIBUTE,
    count: CK_ULONG,
) -> CK_RV {
    in_session("C_GetAttributeValue", session, |slot, _| {
        let object = slot.token.object(object)?;
        let mut result = Ok(());
        for position in 0..checked_len(template, count)? {
            let entry = template.add(position);
            let len = &raw mut (*entry).ulValueLen;
            let value = object.attribute((*entry).type_).map_err(Failure::routine);
            let written = value.and_then(|value| write_list(value, (*entry).pValue.cast(), len));
            if written.is_err() {
                len.write(CK_UNAVAILABLE_INFORMATION);
            }
            result = result.and(written);
        }
        result
    })
}

unsafe extern "C" fn C_FindObjectsInit(
    session: Handle,
    template: *mut CK_ATTRIBUTE,
    count: CK_ULONG,
) -> CK_RV {
    in_session("C_FindObjectsInit", session, |slot, session| {
        let mut wanted = Vec::new();
        for entry in slice(template, count)? {
            wanted.push((entry.type_, slice(entry.pValue.cast::<u8>(), entry.ulValueLen)?));
        }
        session.begin_search(slot.token.find(&wanted))
    })
}

unsafe extern "C" fn C_FindObjects(
    session: Handle,
    objects: *mut Handle,
    max_count: CK_ULONG,
    count: *mut CK_ULONG,
) -> CK_RV {
    in_session("C_FindObjects", session, |_, session| {
        write(count, || {
            let found = session.continue_search(checked_len(objects, max_count)?)?;
            objects.copy_from_nonoverlapping(found.as_ptr(), found.len());
            Ok(found.len() as CK_ULONG)
        })
    })
}

extern "C" fn C_FindObjectsFinal(session: Handle) -> CK_RV {
    in_session("C_FindObjectsFinal", session, |_, session| session.end_search())
}

/// Without a mechanism, this cancels the operation.
unsafe extern "C" fn C_SignInit(session: Handle, given: *mut CK_MECHANISM, key: Handle) -> CK_RV {
    in_session("C_SignInit", session, |slot, session| {
        let Some(given) = given.as_ref() else {
            session.cancel(CKF_SIGN);
            return Ok(());
        };
        let parameter = read_parameter(given).unwrap_or(Parameter::Malformed);
        let mechanism = Mechanism { id: given.mechanism, parameter };
        session.begin_signing(|| slot.token.begin_signing(key, &mechanism))
    })
}

unsafe extern "C" fn C_Sign(
    session: Handle,
    data: *mut u8,
    data_len: CK_ULONG,
    signature: *mut u8,
    signature_len: *mut CK_ULONG,
) -> CK_RV {
    in_session("C_Sign", session, |slot, session| {
        let whole_data = slice(data, data_len).map(Some);
        let step = session.finish_signing(whole_data, capacity(signature, signature_len))?;
        // The data is no longer borrowed, so it may share its buffer with the signature.
        write_signature(slot, step, signature, signature_len)
    })
}

unsafe extern "C" fn C_SignUpdate(session: Handle, part: *mut u8, part_len: CK_ULONG) -> CK_RV {
    in_session("C_SignUpdate", session, |_, session| {
        session.continue_signing(slice(part, part_len))
    })
}

unsafe extern "C" fn C_SignFinal(session: Handle, signature: *mut u8, len: *mut CK_ULONG) -> CK_RV {
    in_session("C_SignFinal", session, |slot, session| {
        let step = session.finish_signing(Ok(None), capacity(signature, len))?;
        write_signature(slot, step, signature, len)
    })
}

extern "C" fn C_SeedRandom(session: Handle, _seed: *mut u8, _len: CK_ULONG) -> CK_RV {
    in_session("C_SeedRandom", session, |_, _| Err(Failure::routine(CKR_RANDOM_NO_RNG)))
}

extern "C" fn C_GenerateRandom(session: Handle, _buffer: *mut u8, _len: CK_ULONG) -> CK_RV {
    in_session("C_GenerateRandom", session, |_, _| Err(Failure::routine(CKR_RANDOM_NO_RNG)))
}

fn in_slot(function: &str, slot: Handle, work: impl FnOnce(&Slot) -> Result<()>) -> CK_RV {
    run_logged(function, || work(Library::current()?.slot(slot)?))
}

fn in_session(
    function: &str,
    session: Handle,
    work: impl FnOnce(&Slot, &Session) -> Result<()>,
) -> CK_RV {
    run_logged(function, || {
        let library = Library::current()?;
        let slot = library.slot_of_sessions()?;
        work(slot, &*slot.sessions.get(session)?)
    })
}

unsafe fn write_signature(
    slot: &Slot,
    step: NextStep,
    buffer: *mut u8,
    len: *mut CK_ULONG,
) -> Result<()> {
    match step {
        NextStep::AskForBuffer(needed_len) => report_needed_len(needed_len, buffer, len),
        NextStep::CallSign(request) => write_list(&slot.network_thread.sign(request)?, buffer, len),
    }
}

/// Returns `None` for a malformed parameter.
unsafe fn read_parameter(mechanism: &CK_MECHANISM) -> Option<Parameter> {
    unsafe fn read<T>(mechanism: &CK_MECHANISM) -> Option<T> {
        let has_size = mechanism.ulParameterLen == size_of::<T>() as CK_ULONG;
        let pointer = mechanism.pParameter.cast::<T>();
        (has_size && !pointer.is_null()).then(|| pointer.read_unaligned())
    }
    Some(match mechanism.mechanism {
        _ if mechanism.ulParameterLen == 0 => Parameter::None,
        CKM_EDDSA => {
            let given: CK_EDDSA_PARAMS = read(mechanism)?;
            let has_context = given.ulContextDataLen > 0;
            Parameter::EdDsa { is_prehashed: given.phFlag != CK_FALSE, has_context }
        }
        CKM_ML_DSA => {
            let given: CK_SIGN_ADDITIONAL_CONTEXT = read(mechanism)?;
            let len = Some(given.ulContextLen).filter(|len| *len <= MAX_CONTEXT_LEN as CK_ULONG)?;
            let context = slice(given.pContext, len).ok()?.to_vec();
            Parameter::MlDsa { hedging: given.hedgeVariant, context }
        }
        _ => Parameter::Pss(read(mechanism)?),
    })
}

/// Fails for a null pointer with a length, and for a length that no array can have.
fn checked_len<T>(array: *const T, len: CK_ULONG) -> Result<usize> {
    require!(!array.is_null() || len == 0, CKR_ARGUMENTS_BAD, "an array is null, but not empty");
    let is_possible = len as usize <= isize::MAX as usize / size_of::<T>();
    require!(is_possible, CKR_ARGUMENTS_BAD, "no array has {len} elements");
    Ok(len as usize)
}

unsafe fn slice<'a, T>(array: *const T, len: CK_ULONG) -> Result<&'a [T]> {
    let len = checked_len(array, len)?;
    Ok(if len == 0 { &[] } else { std::slice::from_raw_parts(array, len) })
}

/// Calls `produce` only if there is a place for its result.
unsafe fn write<T>(place: *mut T, produce: impl FnOnce() -> Result<T>) -> Result<()> {
    require!(!place.is_null(), CKR_ARGUMENTS_BAD, "the pointer for the result is null");
    place.write(produce()?);
    Ok(())
}

/// A host that passes no buffer asks for the length, and need not have initialised `len`.
unsafe fn capacity<T>(buffer: *mut T, len: *mut CK_ULONG) -> Result<usize> {
    require!(!len.is_null(), CKR_ARGUMENTS_BAD, "the pointer for the length is null");
    Ok(if buffer.is_null() { 0 } else { len.read() as usize })
}

/// Returns a list by the convention of the standard's section 5.2.
unsafe fn write_list<T: Copy>(items: &[T], buffer: *mut T, len: *mut CK_ULONG) -> Result<()> {
    if capacity(buffer, len)? < items.len() {
        return report_needed_len(items.len(), buffer, len);
    }
    buffer.copy_from_nonoverlapping(items.as_ptr(), items.len());
    write(len, || Ok(items.len() as CK_ULONG))
}

unsafe fn report_needed_len<T>(needed: usize, buffer: *mut T, len: *mut CK_ULONG) -> Result<()> {
    write(len, || Ok(needed as CK_ULONG))?;
    if buffer.is_null() { Ok(()) } else { Err(Failure::routine(CKR_BUFFER_TOO_SMALL)) }
}
