#pragma once

#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "cli/migrate/import.hpp"
#include "cli/migrate/json_settings.hpp"

namespace muster::cli {

/// Builds a muster.toml and its notes.
class ImportDraft {
 public:
  void line(const std::string& text) { out_.toml += text + '\n'; }
  void set(const std::string& key, const std::string& value) { line(key + " = " + value); }
  void note(const std::string& key, const std::string& message) {
    out_.notes.push_back(key + ": " + message);
  }
  ImportedConfig finish() { return std::move(out_); }

 private:
  ImportedConfig out_;
};

/// Parses the TOML, followed by `appended_toml`, as the daemon would, and records any warnings and
/// error.
void validate_import(ImportedConfig& imported, std::string_view appended_toml = {});
/// Prints the configuration and its notes. Returns the exit status.
int show_imported(const ImportedConfig& imported);

/// Formats a TOML array of strings.
std::string toml_array(const std::vector<std::string>& items);

/// These functions throw SettingsError if a setting is invalid.
ImportedConfig import_mesos_dns(JsonSettings& in, const ImportHints& hints);
ImportedConfig import_dcos_dns(JsonSettings& in, const ImportHints& hints);

struct MastersContext {
  std::string domain;  // the cluster's DNS domain
  bool https = false;
};
/// Converts the `zk` and `masters` settings of Mesos-DNS to mesos.masters and related keys.
/// Returns true if it has written only http:// URLs.
bool import_masters(JsonSettings& in, const ImportHints& hints, const MastersContext& context,
                    ImportDraft& out);

/// Returns true for a dcos-dns.json, and false for a configuration of Mesos-DNS.
bool is_dcos_dns(const JsonSettings& in);

}  // namespace muster::cli
