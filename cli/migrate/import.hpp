#pragma once

#include <string>
#include <string_view>
#include <vector>

#include "base/result.hpp"

namespace muster::cli {

/// A configuration of another program, converted for muster.
struct ImportedConfig {
  std::string toml;
  std::vector<std::string> notes;  // settings that have no equivalent or need manual work
  std::string problem;             // why muster would reject `toml`, or empty
};

/// Information from outside the imported file.
struct ImportHints {
  std::string name = "input";             // the file name for messages
  std::vector<std::string> masters = {};  // as host:port, from the master_list file of DC/OS
};

/// Converts the config.json of Mesos-DNS (records/config.go) or the dcos-dns.json of DC/OS
/// (dcos_dns_app.erl). An absent setting gets that program's default if it differs from muster's in
/// a way that clients would notice. An error gives the file, line, key and expected value.
Result<ImportedConfig, std::string> import_config(std::string_view bytes,
                                                  const ImportHints& hints = {});

/// `muster import FILE`: prints the TOML to stdout and the notes to stderr. Returns kUsage if the
/// file is unreadable or invalid, and kTrouble if the result needs editing before muster accepts
/// it.
int import_file(const std::string& path);

}  // namespace muster::cli
