/* SoftHSM with the lock of a real token: TRIES wrong PINs in a row lock its user.
 * The file COUNTER has one byte for each wrong PIN since the last login. */
#include <dlfcn.h>
#include <stdio.h>
#include <sys/stat.h>

typedef unsigned long word;
enum { GET_TOKEN_INFO = 6, LOGIN = 18, FUNCTIONS = 68, PIN_INCORRECT = 0xa0, PIN_LOCKED = 0xa4 };
enum { COUNT_LOW = 0x10000, FINAL_TRY = 0x20000, LOCKED = 0x40000 };
struct functions { unsigned char version[2]; void *at[FUNCTIONS]; };
struct token_info { char names[96]; word flags; };

static struct functions *real, own;

static long wrong_pins(void) {
  struct stat file;
  return stat(COUNTER, &file) ? 0 : file.st_size;
}

static word get_token_info(word slot, struct token_info *info) {
  word result = ((word (*)(word, void *))real->at[GET_TOKEN_INFO])(slot, info);
  long wrong = wrong_pins();
  if (wrong > 0) info->flags |= COUNT_LOW;
  if (wrong == TRIES - 1) info->flags |= FINAL_TRY;
  if (wrong >= TRIES) info->flags |= LOCKED;
  return result;
}

static word login(word session, word user, void *pin, word length) {
  if (wrong_pins() >= TRIES) return PIN_LOCKED;
  word result = ((word (*)(word, word, void *, word))real->at[LOGIN])(session, user, pin, length);
  if (result == 0) remove(COUNTER);
  if (result == PIN_INCORRECT) {
    FILE *file = fopen(COUNTER, "a");
    fputc('x', file);
    fclose(file);
  }
  return result;
}

word C_GetFunctionList(struct functions **list) {
  word (*get)(struct functions **) = dlsym(dlopen(MODULE, RTLD_NOW), "C_GetFunctionList");
  word result = get(&real);
  own = *real;
  own.at[GET_TOKEN_INFO] = get_token_info;
  own.at[LOGIN] = login;
  *list = &own;
  return result;
}
