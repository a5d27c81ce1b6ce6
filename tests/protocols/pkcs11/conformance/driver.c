// Loads a PKCS#11 module, and executes one command for each line of standard input.
//
//   symbol NAME              prints the address of an exported function
//   space SIZE               allocates uninitialised memory, and prints its address
//   put SIZE BYTES           allocates memory with these bytes, and prints its address
//   read ADDRESS SIZE        prints the bytes at an address
//   call ADDRESS NUMBER...   calls a function, and prints its result
//   release                  frees all allocations, and prints an empty line
//
// Numbers and bytes are hexadecimal. Each allocation has exactly its size, so valgrind reports an
// access beyond a buffer, the use of a released argument, and output that the module did not write.

#include <dlfcn.h>
#include <err.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

constexpr size_t MAX_ALLOCATIONS = 1024;
constexpr size_t MAX_ARGUMENTS = 10;

// Every parameter of PKCS#11 is an integer or a pointer. The calling conventions of x86-64 and
// AArch64 pass both alike, and let a function ignore further arguments.
typedef unsigned long word;
typedef word (*function)(word, word, word, word, word, word, word, word, word, word);

static void *allocations[MAX_ALLOCATIONS];
static size_t allocation_count;

static const char *next_text() {
  const char *text = strtok(nullptr, " \n");
  return text ? text : "";
}

// Returns zero at the end of the line.
static word next_number() { return strtoul(next_text(), nullptr, 16); }

static int digit_value(char digit) { return digit <= '9' ? digit - '0' : digit - 'a' + 10; }

static unsigned char *allocate(size_t size) {
  void *memory = malloc(size);
  if (!memory || allocation_count == MAX_ALLOCATIONS) errx(2, "cannot allocate %zu bytes", size);
  allocations[allocation_count++] = memory;
  return memory;
}

static void release() {
  while (allocation_count > 0) free(allocations[--allocation_count]);
}

static word put() {
  size_t size = next_number();
  const char *digits = next_text();
  if (strlen(digits) != 2 * size) errx(2, "the line does not have %zu bytes", size);
  unsigned char *memory = allocate(size);
  for (size_t index = 0; index < size; index++) {
    memory[index] = 16 * digit_value(digits[2 * index]) + digit_value(digits[2 * index + 1]);
  }
  return (word)memory;
}

static void print_memory() {
  const unsigned char *memory = (const unsigned char *)next_number();
  size_t size = next_number();
  for (size_t index = 0; index < size; index++) {
    putchar("0123456789abcdef"[memory[index] / 16]);
    putchar("0123456789abcdef"[memory[index] % 16]);
  }
}

static word call() {
  function callee = (function)next_number();
  word values[MAX_ARGUMENTS];
  for (size_t index = 0; index < MAX_ARGUMENTS; index++) values[index] = next_number();
  return callee(values[0], values[1], values[2], values[3], values[4], values[5], values[6],
                values[7], values[8], values[9]);
}

int main(int argc, char **argv) {
  if (argc != 2) errx(2, "usage: driver MODULE");
  void *module = dlopen(argv[1], RTLD_NOW);
  if (!module) errx(2, "%s", dlerror());

  char *line = nullptr;
  size_t capacity = 0;
  while (getline(&line, &capacity, stdin) > 1) {
    const char *command = strtok(line, " \n");
    if (strcmp(command, "symbol") == 0) {
      printf("%lx", (word)dlsym(module, next_text()));
    } else if (strcmp(command, "space") == 0) {
      printf("%lx", (word)allocate(next_number()));
    } else if (strcmp(command, "put") == 0) {
      printf("%lx", put());
    } else if (strcmp(command, "read") == 0) {
      print_memory();
    } else if (strcmp(command, "call") == 0) {
      printf("%lx", call());
    } else if (strcmp(command, "release") == 0) {
      release();
    } else {
      errx(2, "there is no command '%s'", command);
    }
    putchar('\n');
    fflush(stdout);
  }
  release();
  free(line);
}
