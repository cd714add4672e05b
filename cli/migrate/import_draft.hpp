#pragma once

#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "cli/migrate/import.hpp"
#include "cli/migrate/json_settings.hpp"

namespace muster::cli {

/// A muster.toml while it is written.
class ImportDraft {
 public:
  void line(const std::string& text) { out_.toml += text + '\n'; }
  void set(const std::string& key, const std::string& value) { line(key + " = " + value); }
  void note(const std::string& key, const std::string& what) {
    out_.notes.push_back(key + ": " + what);
  }
  ImportedConfig finish() { return std::move(out_); }

 private:
  ImportedConfig out_;
};

/// Judges it by the eyes of the daemon, which is to read it with `rest` below it.
void judge(ImportedConfig& made, std::string_view rest = {});
/// Prints it, and gives the exit status.
int show_imported(const ImportedConfig& made);

/// As TOML has it.
std::string list_of(const std::vector<std::string>& items);
std::string without_blanks(std::string_view text);  // at both ends

/// Each throws SettingsError for what it cannot make sense of.
ImportedConfig import_mesos_dns(JsonSettings& in, const ImportHints& hints);
ImportedConfig import_dcos_dns(JsonSettings& in, const ImportHints& hints);

struct MastersContext {
  std::string domain;  // of the cluster's names
  bool https = false;
};
/// Mesos-DNS's `zk` and `masters`, as mesos.masters and what goes with it.
void import_masters(JsonSettings& in, const ImportHints& hints, const MastersContext& context,
                    ImportDraft& out);

/// Whether the settings are DC/OS's.
bool is_dcos_dns(const JsonSettings& in);

}  // namespace muster::cli
