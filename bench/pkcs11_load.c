/* Signs through a PKCS#11 module, for bench_pkcs11.py.
 *
 *   pkcs11_load MODULE LABEL                  prints the milliseconds from dlopen to one signature
 *   pkcs11_load MODULE LABEL THREADS SECONDS  prints the signatures per second of all threads */
#include <pthread.h>
#include <stdatomic.h>
#include <stdio.h>
#include <stdlib.h>
#include <time.h>

#include "module.h"

/* `keystead cluster bench sign` signs as many bytes. */
static const unsigned char MESSAGE[32] = {};

static const char *label;
static double end_time;
static atomic_ulong signature_count;

static double now() {
  struct timespec time;
  clock_gettime(CLOCK_MONOTONIC, &time);
  return time.tv_sec + time.tv_nsec / 1e9;
}

/* Signs once, and then until `end_time`. */
static void *keep_signing(void *) {
  Signer signer;
  Signature signature;
  require(open_signer(label, &signer) == CKR_OK, "the key was not found");
  do {
    require(sign(&signer, MESSAGE, sizeof MESSAGE, &signature) == CKR_OK, "a signature failed");
    signature_count++;
  } while (now() < end_time);
  return nullptr;
}

static double measure_rate(int thread_count, double seconds) {
  pthread_t threads[thread_count];
  double start_time = now();
  end_time = start_time + seconds;
  signature_count = 0;
  for (int index = 0; index < thread_count; index++)
    require(!pthread_create(&threads[index], nullptr, keep_signing, nullptr), "no thread");
  for (int index = 0; index < thread_count; index++) pthread_join(threads[index], nullptr);
  return signature_count / (now() - start_time);
}

int main(int argument_count, char **arguments) {
  require(argument_count == 3 || argument_count == 5, "usage: MODULE LABEL [THREADS SECONDS]");
  label = arguments[2];
  double start_time = now();
  load_module(arguments[1]);
  require(initialize_module() == CKR_OK, "C_Initialize failed");
  keep_signing(nullptr);
  if (argument_count == 3) printf("%f\n", (now() - start_time) * 1000);
  else printf("%f\n", measure_rate(atoi(arguments[3]), atof(arguments[4])));
}
