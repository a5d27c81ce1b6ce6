#include "module.h"

#include <dlfcn.h>
#include <stdio.h>
#include <string.h>
#include <unistd.h>

enum { CKF_OS_LOCKING_OK = 2, CKF_SERIAL_SESSION = 4 };
enum { CKA_CLASS = 0, CKA_LABEL = 3, CKA_KEY_TYPE = 0x100, CKO_PRIVATE_KEY = 3 };
enum { CKK_RSA = 0, CKK_EC = 3, CKK_EC_EDWARDS = 0x40, CKK_ML_DSA = 0x4a };
enum { CKM_ML_DSA = 0x1d, CKM_SHA256_RSA_PKCS = 0x40 };
enum { CKM_ECDSA_SHA256 = 0x1044, CKM_EDDSA = 0x1057 };

typedef struct {
  void *mutex_callbacks[4];
  CK_ULONG flags;
  void *reserved;
} CK_C_INITIALIZE_ARGS;

CK_FUNCTION_LIST *module;

void require(bool condition, const char *message) {
  if (condition) return;
  fprintf(stderr, "%s\n", message);
  _exit(2);
}

void *load_module(const char *path) {
  void *library = dlopen(path, RTLD_NOW);
  if (!library) require(false, dlerror());
  CK_RV (*get_function_list)(CK_FUNCTION_LIST **) = dlsym(library, "C_GetFunctionList");
  require(get_function_list && get_function_list(&module) == CKR_OK, "C_GetFunctionList failed");
  return library;
}

CK_RV initialize_module() {
  return module->C_Initialize(&(CK_C_INITIALIZE_ARGS){.flags = CKF_OS_LOCKING_OK});
}

static CK_RV find_key(const char *label, Signer *signer) {
  CK_ULONG class = CKO_PRIVATE_KEY;
  CK_ULONG count = 0;
  CK_ATTRIBUTE wanted[] = {
      {CKA_CLASS, &class, sizeof class},
      {CKA_LABEL, (void *)label, strlen(label)},
  };
  CK_RV result = module->C_FindObjectsInit(signer->session, wanted, 2);
  if (result == CKR_OK) result = module->C_FindObjects(signer->session, &signer->key, 1, &count);
  if (result == CKR_OK) result = module->C_FindObjectsFinal(signer->session);
  return result == CKR_OK && count == 0 ? CKR_KEY_HANDLE_INVALID : result;
}

static CK_RV choose_mechanism(Signer *signer) {
  CK_ULONG type = 0;
  CK_ATTRIBUTE attribute = {CKA_KEY_TYPE, &type, sizeof type};
  CK_RV result = module->C_GetAttributeValue(signer->session, signer->key, &attribute, 1);
  switch (type) {
    case CKK_RSA: signer->mechanism = CKM_SHA256_RSA_PKCS; break;
    case CKK_EC: signer->mechanism = CKM_ECDSA_SHA256; break;
    case CKK_EC_EDWARDS: signer->mechanism = CKM_EDDSA; break;
    case CKK_ML_DSA: signer->mechanism = CKM_ML_DSA; break;
    default: require(false, "the key has an unknown type");
  }
  return result;
}

CK_RV open_signer(const char *label, Signer *signer) {
  CK_ULONG slots[8];
  CK_ULONG count = 8;
  CK_RV result = module->C_GetSlotList(true, slots, &count);
  if (result != CKR_OK) return result;
  if (count == 0) return CKR_TOKEN_NOT_PRESENT;
  result = module->C_OpenSession(slots[0], CKF_SERIAL_SESSION, nullptr, nullptr, &signer->session);
  if (result == CKR_OK) result = find_key(label, signer);
  return result == CKR_OK ? choose_mechanism(signer) : result;
}

CK_RV sign(const Signer *signer, const void *message, size_t size, Signature *signature) {
  CK_MECHANISM mechanism = {.type = signer->mechanism};
  CK_RV result = module->C_SignInit(signer->session, &mechanism, signer->key);
  if (result != CKR_OK) return result;
  signature->length = sizeof signature->bytes;
  return module->C_Sign(signer->session, message, size, signature->bytes, &signature->length);
}
