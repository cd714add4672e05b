#pragma once

#include <chrono>
#include <cstddef>
#include <string>
#include <vector>

#include "base/result.hpp"
#include "base/time.hpp"

namespace muster {

struct ProgramOptions {
  Duration timeout = std::chrono::seconds{10};           // then the program is killed
  bool capture_stderr = false;                           // otherwise stderr is discarded
  std::size_t max_output_bytes = std::size_t{64} << 20;  // further output is discarded
};

struct ProgramOutput {
  int status = -1;  // the exit status, or -1 if the program crashed or timed out
  bool timed_out = false;
  std::string text;  // after a timeout, the output up to that point
};

/// Runs `arguments[0]`, found through PATH, without a shell and with empty input. Blocks until the
/// program exits. Returns an error if the program cannot be started.
Result<ProgramOutput> run_program(std::vector<std::string> arguments,
                                  const ProgramOptions& options = {});

}  // namespace muster
