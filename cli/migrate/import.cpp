#include "cli/migrate/import.hpp"

#include <filesystem>

#include <boost/json.hpp>

#include "base/endpoint.hpp"
#include "base/file_text.hpp"
#include "base/io/state_file.hpp"
#include "base/text.hpp"
#include "cli/ask.hpp"
#include "cli/commands.hpp"
#include "cli/migrate/import_draft.hpp"
#include "config/config.hpp"

namespace muster::cli {
namespace {

constexpr std::size_t kMaxFileBytes = std::size_t{1} << 20;
constexpr std::uint16_t kMasterPort = 5050;

/// Reads the `master_list` file that the DC/OS installer writes next to the other settings.
std::vector<std::string> read_master_list(const std::filesystem::path& path) {
  const auto bytes = read_text(path.parent_path() / "master_list", kMaxFileBytes);
  if (!bytes) return {};
  boost::system::error_code error;
  const boost::json::value list = boost::json::parse(without_byte_order_mark(*bytes), error);
  std::vector<std::string> out;
  if (error || !list.is_array()) return out;
  for (const boost::json::value& item : list.get_array()) {
    const auto address =
        item.is_string() ? IpAddress::parse(std::string_view{item.get_string()}) : std::nullopt;
    if (address) out.push_back(to_string(Endpoint{*address, *Port::from(kMasterPort)}));
  }
  return out;
}

}  // namespace

void validate_import(ImportedConfig& imported, std::string_view appended_toml) {
  try {
    const std::string toml = imported.toml + std::string{appended_toml};
    const auto warnings = config::parse_config(toml, "muster.toml").warnings;
    imported.notes.insert(imported.notes.end(), warnings.begin(), warnings.end());
  } catch (const config::ConfigError& error) {
    imported.problem = error.what();
  }
}

int show_imported(const ImportedConfig& imported) {
  print(imported.toml);
  for (const std::string& note : imported.notes) complain(note);
  return imported.problem.empty() ? kGood : complain(imported.problem, kTrouble);
}

std::string toml_array(const std::vector<std::string>& items) {
  return '[' + join(items, ", ", toml_string) + ']';
}

Result<ImportedConfig, std::string> import_config(std::string_view bytes,
                                                  const ImportHints& hints) {
  try {
    JsonSettings in{bytes, hints.name};
    ImportedConfig imported =
        is_dcos_dns(in) ? import_dcos_dns(in, hints) : import_mesos_dns(in, hints);
    validate_import(imported);
    return imported;
  } catch (const SettingsError& error) {
    // The tag is needed because a string could also initialize an ImportedConfig.
    return {boost::system::in_place_error, error.what()};
  }
}

int import_file(const std::string& path) {
  const auto bytes = read_text(path, kMaxFileBytes);
  if (!bytes) return complain(path + ": expected a readable file of at most 1 MiB", kUsage);
  const auto imported = import_config(*bytes, {.name = path, .masters = read_master_list(path)});
  if (!imported) return complain(imported.error(), kUsage);
  return show_imported(*imported);
}

}  // namespace muster::cli
