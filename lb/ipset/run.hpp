// SPDX-License-Identifier: GPL-2.0-only
#pragma once

#include <string>
#include <vector>

namespace muster_ipset {

struct CommandResult {
  int status = -1;  // the exit status; 127 if not found, -1 on timeout or failure to start
  std::string out;
  std::string err;
};

/// Runs a program from $PATH with `input` on its standard input, and waits for up to 15 s.
CommandResult run(const std::vector<std::string>& command, const std::string& input = {});

}  // namespace muster_ipset
