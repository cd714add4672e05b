/* Usage: getaddrinfo NAME COUNT. Prints the mean duration of a lookup, in microseconds. */
#include <netdb.h>
#include <stdio.h>
#include <stdlib.h>
#include <time.h>

static double microseconds(void) {
  struct timespec now;
  clock_gettime(CLOCK_MONOTONIC, &now);
  return (double)now.tv_sec * 1e6 + (double)now.tv_nsec / 1e3;
}

int main(int argc, char** argv) {
  if (argc != 3) return 2;
  const struct addrinfo hints = {.ai_family = AF_UNSPEC, .ai_socktype = SOCK_STREAM};
  const int count = atoi(argv[2]);
  const double start = microseconds();
  for (int i = 0; i < count; ++i) {
    struct addrinfo* result = NULL;
    const int error = getaddrinfo(argv[1], NULL, &hints, &result);
    if (error != 0) {
      fprintf(stderr, "cannot resolve %s: %s\n", argv[1], gai_strerror(error));
      return 1;
    }
    freeaddrinfo(result);
  }
  printf("%f\n", (microseconds() - start) / count);
  return 0;
}
