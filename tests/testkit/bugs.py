"""Builds a library for LD_PRELOAD that injects bugs into a daemon.

- BUG_THREAD=FILE: the event loop of the thread whose name is in FILE throws an exception.
- BUG_QUERY=TEXT: a DNS thread's first allocation after it has received TEXT throws an exception.
- BUG_LOG=TEXT: the process aborts when it logs TEXT.
"""

import pathlib

from .programs import MUSTER, run
from .skips import require_programs, skip

MESSAGE = "injected bug"
_SOURCE = r"""
#include <cstdio>
#include <cstdlib>
#include <cstring>
#include <dlfcn.h>
#include <exception>
#include <sys/prctl.h>
#include <sys/socket.h>
#include <unistd.h>

#define REAL(name) reinterpret_cast<decltype(&name)>(dlsym(RTLD_NEXT, #name))

struct Bug : std::exception {
  const char* what() const noexcept override { return MESSAGE; }
};

static thread_local bool allocation_fails;

static bool is_thread(const char* wanted) {
  char name[16] = {};
  prctl(PR_GET_NAME, name);
  return strcmp(name, wanted) == 0;
}

static bool contains(const void* data, long size, const char* variable) {
  const char* text = getenv(variable);
  return text != nullptr && size > 0 && memmem(data, size, text, strlen(text)) != nullptr;
}

void* operator new(size_t size) {
  if (!allocation_fails) return malloc(size);
  allocation_fails = false;
  throw Bug{};
}

extern "C" int epoll_wait(int fd, void* events, int count, int timeout) {
  const char* path = getenv("BUG_THREAD");
  if (FILE* file = path != nullptr ? fopen(path, "r") : nullptr) {
    char name[16] = {};
    const bool matches = fgets(name, sizeof name, file) != nullptr && is_thread(name);
    fclose(file);
    if (matches) throw Bug{};
  }
  return REAL(epoll_wait)(fd, events, count, timeout);
}

extern "C" ssize_t recv(int fd, void* data, size_t size, int flags) {
  const ssize_t got = REAL(recv)(fd, data, size, flags);
  allocation_fails |= contains(data, got, "BUG_QUERY") && is_thread("dns");
  return got;
}

extern "C" int recvmmsg(int fd, mmsghdr* messages, unsigned count, int flags, timespec* timeout) {
  const int got = REAL(recvmmsg)(fd, messages, count, flags, timeout);
  allocation_fails |= got > 0 && contains(messages->msg_hdr.msg_iov->iov_base, messages->msg_len, "BUG_QUERY");
  return got;
}

extern "C" ssize_t write(int fd, const void* data, size_t size) {
  if (fd == STDERR_FILENO && contains(data, size, "BUG_LOG")) abort();
  return REAL(write)(fd, data, size);
}
"""


def require_replaceable_allocator() -> None:
    """Skips if the program contains the ASan runtime, whose operator new overrides the one that BUG_QUERY preloads."""
    require_programs("nm")
    symbols = run("nm", "--dynamic", "--defined-only", MUSTER, check=True).stdout.split()
    if "__asan_init" in symbols:
        skip("the allocator of a statically linked ASan cannot be replaced")


def build_library(directory: pathlib.Path) -> pathlib.Path:
    require_programs("c++")
    library = directory / "bugs.so"
    run("c++", "-shared", "-fPIC", f'-DMESSAGE="{MESSAGE}"', "-x", "c++", "-", "-o", library, input=_SOURCE, check=True)
    return library
