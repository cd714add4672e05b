#pragma once

#include <string>
#include <string_view>
#include <vector>

#include "base/result.hpp"

namespace muster::cli {

/// The configuration of Mesos-DNS or of DC/OS's DNS as muster's.
struct ImportedConfig {
  std::string toml;                // what `muster agent --config` reads
  std::vector<std::string> notes;  // what has no counterpart or needs a hand, a line each
  std::string problem;             // why muster would not start with it yet; empty: it would
};

/// What is known beside the text.
struct ImportHints {
  std::string name = "input";             // stands for the file in messages
  std::vector<std::string> masters = {};  // DC/OS's, host:port; of its master_list
};

/// Turns Mesos-DNS's config.json (records/config.go; its keys in any case), or DC/OS's
/// dcos-dns.json (dcos_dns_app.erl), into muster.toml. What is not said there gets their default,
/// where it differs from ours and clients would notice. The error begins with file and line, and
/// says which key is wrong and what was expected.
Result<ImportedConfig, std::string> import_config(std::string_view octets,
                                                  const ImportHints& hints = {});

/// `muster import FILE`: the TOML to stdout, the notes to stderr. Returns kGood; kUsage with one
/// line on stderr if the file cannot be read or is no such configuration; kTrouble if something has
/// to be written into what was made before muster starts with it.
int import_file(const std::string& path);

}  // namespace muster::cli
