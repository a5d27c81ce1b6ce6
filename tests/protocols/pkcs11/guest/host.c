/* A program that hosts a PKCS#11 module, and does what a test tells it. Usage: host MODULE
 *
 * It reads one command from each line of standard input, and answers with one line. `run` lists the
 * commands. Each signature has a message of its own, and both go to the file `signatures`. */
#define _GNU_SOURCE
#include <dlfcn.h>
#include <errno.h>
#include <fcntl.h>
#include <pthread.h>
#include <signal.h>
#include <stdatomic.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/prctl.h>
#include <sys/wait.h>
#include <unistd.h>

#include "module.h"

constexpr int MAX_THREADS = 128;
/* Every return code of the standard is below this. */
constexpr CK_RV RETURN_CODES = 0x300;
/* A child that takes longer is taken to hang. The module may take 10 s for a signature. */
constexpr int CHILD_SECONDS = 30;

static const char *module_path;
static void *library;
static int signatures_file;
static char label[256];
static Signer main_signer;
static atomic_ulong message_count;

static pthread_t threads[MAX_THREADS];
static int thread_count;
static atomic_bool must_stop;
/* How often the threads have got each return code. */
static atomic_ulong tally[RETURN_CODES];

/* Keeps its buffers off the stack, so that a small stack is left to the module. */
static CK_RV sign_and_record(const Signer *signer) {
  struct {
    Signature signature;
    char line[64 + 2 * sizeof(Signature)];
  } *buffers = malloc(sizeof *buffers);
  char *line = buffers->line;
  int length = sprintf(line, "%d-%lu", getpid(), message_count++);
  CK_RV result = sign(signer, line, length, &buffers->signature);
  if (result == CKR_OK) {
    line[length++] = ' ';
    for (CK_ULONG index = 0; index < buffers->signature.length; index++)
      length += sprintf(line + length, "%02x", buffers->signature.bytes[index]);
    line[length++] = '\n';
    require(write(signatures_file, line, length) == length, "cannot record a signature");
  }
  free(buffers);
  return result;
}

static CK_RV sign_in_new_session() {
  Signer signer = {};
  CK_RV result = open_signer(label, &signer);
  if (result == CKR_OK) result = sign_and_record(&signer);
  module->C_CloseSession(signer.session);
  return result;
}

static void count(CK_RV result) {
  require(result < RETURN_CODES, "the module has returned an unknown code");
  tally[result]++;
}

static void *keep_signing(void *) {
  do {
    CK_RV result = sign_in_new_session();
    count(result);
    if (result != CKR_OK) usleep(1000);
  } while (!must_stop);
  return nullptr;
}

/* Makes the module start its thread, read its credentials and connect, again and again. */
static void *keep_restarting(void *) {
  do {
    count(sign_in_new_session());
    require(module->C_Finalize(nullptr) == CKR_OK, "C_Finalize failed");
    require(initialize_module() == CKR_OK, "C_Initialize failed");
  } while (!must_stop);
  return nullptr;
}

static void start_threads(void *(*work)(void *), int wanted) {
  require(thread_count + wanted <= MAX_THREADS, "too many threads");
  must_stop = false;
  while (wanted--)
    require(!pthread_create(&threads[thread_count++], nullptr, work, nullptr), "no thread");
}

/* Prints each return code that the threads have got, as CODE:COUNT. */
static void stop_threads() {
  must_stop = true;
  while (thread_count) pthread_join(threads[--thread_count], nullptr);
  for (CK_RV code = 0; code < RETURN_CODES; code++) {
    unsigned long times = atomic_exchange(&tally[code], 0);
    if (times) printf("%lu:%lu ", code, times);
  }
}

/* Does all that a host does, from C_Initialize to C_Finalize. */
static void *use_module_once(void *result_pointer) {
  CK_RV *result = result_pointer;
  *result = initialize_module();
  if (*result == CKR_OK) *result = sign_in_new_session();
  if (*result == CKR_OK) *result = module->C_Finalize(nullptr);
  return nullptr;
}

static CK_RV use_module_with_stack(size_t kibibytes) {
  pthread_attr_t attributes;
  pthread_t thread;
  CK_RV result;
  pthread_attr_init(&attributes);
  require(!pthread_attr_setstacksize(&attributes, kibibytes * 1024), "the stack is too small");
  require(!pthread_create(&thread, &attributes, use_module_once, &result), "no thread");
  pthread_join(thread, nullptr);
  return result;
}

static int fork_children(const char *behaviour, int wanted);

static CK_RV behave_as_child(const char *behaviour) {
  CK_RV result = CKR_OK;
  if (!strcmp(behaviour, "goes-on")) {
    result = sign_and_record(&main_signer);
  } else if (!strcmp(behaviour, "initializes")) {
    use_module_once(&result);
  } else if (!strcmp(behaviour, "finalizes")) {
    result = module->C_Finalize(nullptr);
  } else if (!strcmp(behaviour, "forks")) {
    result = sign_and_record(&main_signer);
    require(fork_children("goes-on", 1) == 1, "the grandchild failed");
  } else if (!strcmp(behaviour, "clears-variables")) {
    clearenv();
    use_module_once(&result);
  } else if (!strcmp(behaviour, "starts-again")) {
    /* As the workers of nginx do with OpenSSL's pkcs11-provider. */
    clearenv();
    result = module->C_Finalize(nullptr);
    if (result == CKR_OK) use_module_once(&result);
  } else if (!strcmp(behaviour, "closes-files")) {
    /* As a daemon does. The numbers of the module's descriptors then belong to other files. */
    constexpr int LAST_REUSED = 40;
    closefrom(signatures_file + 1);
    while (open("/dev/null", O_RDONLY) < LAST_REUSED) {}
    use_module_once(&result);
    for (int descriptor = 0; descriptor <= LAST_REUSED; descriptor++)
      require(fcntl(descriptor, F_GETFD) == 0, "the module has closed a file of the child");
  } else {
    require(!strcmp(behaviour, "exits"), "unknown behaviour");
  }
  return result;
}

/* Forks one child after the other. Returns how many ended well before the first that did not. */
static int fork_children(const char *behaviour, int wanted) {
  for (int done = 0; done < wanted; done++) {
    int status = 0;
    pid_t child = fork();
    require(child >= 0, "fork failed");
    if (child == 0) {
      alarm(CHILD_SECONDS);
      CK_RV result = behave_as_child(behaviour);
      if (result != CKR_OK) fprintf(stderr, "a child has got the code %#lx\n", result);
      exit(result != CKR_OK);
    }
    require(waitpid(child, &status, 0) == child, "something else has reaped the child");
    if (status != 0) {
      fprintf(stderr, "child %d has ended with the wait status %#x\n", done, status);
      return done;
    }
  }
  return wanted;
}

static void reap_children(int) {
  int saved_errno = errno;
  while (waitpid(-1, nullptr, WNOHANG) > 0) {}
  errno = saved_errno;
}

/* The handler has no SA_RESTART, so it also interrupts the module's system calls. */
static void handle_sigchld(const char *how) {
  struct sigaction action = {.sa_handler = strcmp(how, "ignore") ? reap_children : SIG_IGN};
  sigaction(SIGCHLD, &action, nullptr);
}

/* Prints the settings of the process that /proc does not show. */
static void print_settings() {
  printf("dumpable=%d", prctl(PR_GET_DUMPABLE));
  for (int number = 1; number < NSIG; number++) {
    struct sigaction action;
    if (sigaction(number, nullptr, &action) == 0)
      printf(" %d=%p/%x", number, (void *)action.sa_handler, action.sa_flags);
  }
}

/* Makes OpenSSL's symbols global, and prints the SHA-256 that it computes for a text. */
static void use_openssl(const char *text) {
  unsigned char digest[32];
  if (!dlopen("libssl.so.3", RTLD_NOW | RTLD_GLOBAL)) require(false, dlerror());
  unsigned char *(*sha256)(const char *, size_t, unsigned char *) = dlsym(RTLD_DEFAULT, "SHA256");
  require(sha256(text, strlen(text), digest), "OpenSSL failed");
  for (size_t index = 0; index < sizeof digest; index++) printf("%02x", digest[index]);
}

/* Loads the module as OpenSSL's pkcs11-provider does. Naming `environ` gives this program a copy of that
 * pointer, as many programs have one. */
static void load_deeply() {
  require(environ != nullptr, "the host has no variables");
  if (!dlopen(module_path, RTLD_NOW | RTLD_DEEPBIND)) require(false, dlerror());
}

static void print_slot_count() {
  CK_ULONG slots = 0;
  require(module->C_GetSlotList(false, nullptr, &slots) == CKR_OK, "C_GetSlotList failed");
  printf("%lu", slots);
}

/* A command has a name, then at most one word, and then at most one number. */
static void run(const char *line) {
  char word[256];
  int number;
  if (!strcmp(line, "load")) library = load_module(module_path);
  else if (!strcmp(line, "load-deeply")) load_deeply();
  else if (!strcmp(line, "unload")) require(!dlclose(library), "dlclose failed");
  else if (!strcmp(line, "initialize")) printf("%lu", initialize_module());
  else if (!strcmp(line, "finalize")) printf("%lu", module->C_Finalize(nullptr));
  else if (!strcmp(line, "slots")) print_slot_count();
  else if (sscanf(line, "key %255s", label) == 1) return;
  else if (!strcmp(line, "open")) printf("%lu", open_signer(label, &main_signer));
  else if (!strcmp(line, "sign")) printf("%lu", sign_and_record(&main_signer));
  else if (sscanf(line, "with-stack %d", &number) == 1)
    printf("%lu", use_module_with_stack(number));
  else if (sscanf(line, "start-signing %d", &number) == 1) start_threads(keep_signing, number);
  else if (!strcmp(line, "start-restarting")) start_threads(keep_restarting, 1);
  else if (!strcmp(line, "stop")) stop_threads();
  else if (sscanf(line, "fork %255s %d", word, &number) == 2)
    printf("%d", fork_children(word, number));
  else if (sscanf(line, "sigchld %255s", word) == 1) handle_sigchld(word);
  else if (!strcmp(line, "settings")) print_settings();
  else if (sscanf(line, "openssl %255s", word) == 1) use_openssl(word);
  else require(false, "unknown command");
}

int main(int argument_count, char **arguments) {
  char line[512];
  require(argument_count == 2, "usage: host MODULE");
  module_path = arguments[1];
  signatures_file = open("signatures", O_WRONLY | O_CREAT | O_APPEND, 0644);
  while (fgets(line, sizeof line, stdin)) {
    line[strcspn(line, "\n")] = '\0';
    run(line);
    putchar('\n');
    fflush(stdout);
  }
}
