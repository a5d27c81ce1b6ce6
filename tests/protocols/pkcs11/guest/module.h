/* Loads a PKCS#11 module and signs with it. The tests' host and the benchmark share this code.
 *
 * This file has the few declarations of the standard that they need, to spare them a package. */
#pragma once

#include <stddef.h>

typedef unsigned long CK_ULONG;
typedef CK_ULONG CK_RV;

enum : CK_RV { CKR_OK = 0, CKR_KEY_HANDLE_INVALID = 0x60, CKR_TOKEN_NOT_PRESENT = 0xe0 };

typedef struct {
  CK_ULONG type;
  void *value;
  CK_ULONG length;
} CK_ATTRIBUTE;

typedef struct {
  CK_ULONG type;
  void *parameter;
  CK_ULONG length;
} CK_MECHANISM;

/* The start of the standard's list. The arrays stand for functions that are not called here. */
typedef struct {
  unsigned char version[2];
  CK_RV (*C_Initialize)(void *arguments);
  CK_RV (*C_Finalize)(void *reserved);
  void *before_slot_list[2];
  CK_RV (*C_GetSlotList)(unsigned char with_token, CK_ULONG *slots, CK_ULONG *count);
  void *before_open_session[7];
  CK_RV (*C_OpenSession)(CK_ULONG slot, CK_ULONG flags, void *data, void *notify, CK_ULONG *);
  CK_RV (*C_CloseSession)(CK_ULONG session);
  void *before_attribute_value[10];
  CK_RV (*C_GetAttributeValue)(CK_ULONG session, CK_ULONG object, CK_ATTRIBUTE *, CK_ULONG count);
  void *before_find_objects[1];
  CK_RV (*C_FindObjectsInit)(CK_ULONG session, CK_ATTRIBUTE *, CK_ULONG count);
  CK_RV (*C_FindObjects)(CK_ULONG session, CK_ULONG *objects, CK_ULONG room, CK_ULONG *count);
  CK_RV (*C_FindObjectsFinal)(CK_ULONG session);
  void *before_sign[13];
  CK_RV (*C_SignInit)(CK_ULONG session, CK_MECHANISM *, CK_ULONG key);
  CK_RV (*C_Sign)(CK_ULONG session, const void *data, CK_ULONG size, void *signature, CK_ULONG *);
} CK_FUNCTION_LIST;

/* A session, a private key, and the mechanism for that type of key. */
typedef struct {
  CK_ULONG session;
  CK_ULONG key;
  CK_ULONG mechanism;
} Signer;

typedef struct {
  unsigned char bytes[4627];
  CK_ULONG length;
} Signature;

extern CK_FUNCTION_LIST *module;

/* Ends the program with a message unless the condition holds. */
void require(bool condition, const char *message);

/* Sets `module`, and returns the handle of dlopen. */
void *load_module(const char *path);

CK_RV initialize_module();

/* Opens a session in the first slot, and finds the private key with this label. */
CK_RV open_signer(const char *label, Signer *signer);

CK_RV sign(const Signer *signer, const void *message, size_t size, Signature *signature);
