/* SoftHSM with the habits of other tokens, as their manuals describe them.
 * The token has a habit while the folder HABITS has a file with its name. */
#include <dlfcn.h>
#include <stdio.h>
#include <string.h>
#include <unistd.h>

typedef unsigned long word;
enum { OPEN_SESSION = 12, GET_SESSION_INFO = 15, LOGOUT = 19, GET_ATTRIBUTES = 24 };
enum { ENCRYPT_INIT = 29, ENCRYPT = 30, GENERATE_KEY = 58, GENERATE_RANDOM = 64, FUNCTIONS = 68 };
enum { NOT_SUPPORTED = 0x54, TYPE_INVALID = 0x12, VALUE_INVALID = 0x13, WRITE_PROTECTED = 0xe2 };
enum { MECHANISM_INVALID = 0x70, PARAMETER_INVALID = 0x71 };
enum { MODIFIABLE = 0x170, COPYABLE = 0x171, DERIVE = 0x10c, READ_WRITE = 2, STATE_PUBLIC = 2 };
struct functions { unsigned char version[2]; word (*at[FUNCTIONS])(word, word, word, word, word); };
struct gcm { char *iv; word iv_length, iv_bits; char *aad; word aad_length, tag_bits; };
struct mechanism { word type; struct gcm *gcm; word length; };
struct attribute { word type; char *value; word length; };

static struct functions *real, own;
static char appended_iv[16];
static word appended_length;

#define HAS(habit) (access(HABITS "/" habit, F_OK) == 0)
#define CALL(name, a, b, c, d, e) real->at[name]((word)a, (word)b, (word)c, (word)d, (word)e)

static word open_session(word slot, word flags, word data, word notify, word session) {
  if (HAS("only-read-write") && !(flags & READ_WRITE)) return NOT_SUPPORTED;
  if (HAS("write-protected") && (flags & READ_WRITE)) return WRITE_PROTECTED;
  return CALL(OPEN_SESSION, slot, flags, data, notify, session);
}

static word get_session_info(word session, word *info) {
  word result = CALL(GET_SESSION_INFO, session, info, 0, 0, 0);
  if (HAS("reports-no-login")) info[1] = STATE_PUBLIC;
  return result;
}

static word get_attributes(word session, word key, word attributes, word count) {
  if (remove(HABITS "/loses-login-once") == 0) CALL(LOGOUT, session, 0, 0, 0, 0);
  return CALL(GET_ATTRIBUTES, session, key, attributes, count, 0);
}

static word generate_key(word session, word how, struct attribute *asked, word count, word key) {
  struct attribute all[32] = {{DERIVE, "\1", 1}};
  int has_derive = 0;
  if (HAS("no-key-generation")) return MECHANISM_INVALID;
  for (word i = 0; i < count; i++) {
    all[i + 1] = asked[i];
    has_derive |= asked[i].type == DERIVE;
    if (!HAS("few-attributes")) continue;
    if (asked[i].type == COPYABLE) return TYPE_INVALID;
    if (asked[i].type == MODIFIABLE && !*asked[i].value) return VALUE_INVALID;
  }
  /* SoftHSM allows every other use by default. This token also allows derivation. */
  if (has_derive) return CALL(GENERATE_KEY, session, how, asked, count, key);
  return CALL(GENERATE_KEY, session, how, all, (count + 1), key);
}

static word encrypt_init(word session, struct mechanism *asked, word key) {
  struct gcm gcm = *asked->gcm;
  struct mechanism mechanism = {asked->type, &gcm, asked->length};
  if (HAS("no-gcm")) return MECHANISM_INVALID;
  if (HAS("rejects-every-iv")) return PARAMETER_INVALID;
  if (HAS("overwrites-iv")) {
    if (gcm.iv_length != 12 || memcmp(gcm.iv, (char[12]){0}, 12)) return PARAMETER_INVALID;
    CALL(GENERATE_RANDOM, session, gcm.iv, 12, 0, 0);
  }
  appended_length = HAS("appends-16") ? 16 : HAS("appends-12") ? 12 : 0;
  if (appended_length) {
    if (gcm.iv_length && !HAS("ignores-iv")) return PARAMETER_INVALID;
    CALL(GENERATE_RANDOM, session, appended_iv, appended_length, 0, 0);
    gcm.iv = appended_iv, gcm.iv_length = appended_length, gcm.iv_bits = 8 * appended_length;
  }
  return CALL(ENCRYPT_INIT, session, &mechanism, key, 0, 0);
}

static word encrypt_data(word session, word data, word length, char *output, word *written) {
  word result = CALL(ENCRYPT, session, data, length, output, written);
  if (result || HAS("keeps-iv")) return result;
  if (output) memcpy(output + *written, appended_iv, appended_length);
  *written += appended_length;
  return 0;
}

word C_GetFunctionList(struct functions **list) {
  word (*get)(struct functions **) = dlsym(dlopen(MODULE, RTLD_NOW), "C_GetFunctionList");
  word result = get(&real);
  own = *real;
  own.at[OPEN_SESSION] = open_session;
  own.at[GET_SESSION_INFO] = (void *)get_session_info;
  own.at[GET_ATTRIBUTES] = (void *)get_attributes;
  own.at[GENERATE_KEY] = (void *)generate_key;
  own.at[ENCRYPT_INIT] = (void *)encrypt_init;
  own.at[ENCRYPT] = (void *)encrypt_data;
  *list = &own;
  return result;
}
