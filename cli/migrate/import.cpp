#include "cli/migrate/import.hpp"

#include <filesystem>
#include <fstream>
#include <optional>
#include <utility>

#include <boost/json.hpp>

#include "base/endpoint.hpp"
#include "base/file_text.hpp"
#include "cli/ask.hpp"
#include "cli/commands.hpp"
#include "cli/migrate/import_draft.hpp"
#include "config/config.hpp"

namespace muster::cli {
namespace {

constexpr std::size_t kMaxFile = std::size_t{1} << 20;
constexpr std::uint16_t kMasterPort = 5050;

/// Nothing: it cannot be read, or is too large.
std::optional<std::string> octets_of(const std::filesystem::path& path) {
  std::error_code error;
  if (std::filesystem::is_directory(path, error)) return std::nullopt;
  std::ifstream in{path, std::ios::binary};
  if (!in) return std::nullopt;
  std::string octets(kMaxFile + 1, '\0');
  in.read(octets.data(), static_cast<std::streamsize>(octets.size()));
  octets.resize(static_cast<std::size_t>(in.gcount()));
  if (octets.size() > kMaxFile) return std::nullopt;
  return octets;
}

/// DC/OS's masters, where the installer knew them: a list of addresses beside all its settings.
std::vector<std::string> masters_beside(const std::filesystem::path& path) {
  const auto octets = octets_of(path.parent_path() / "master_list");
  if (!octets) return {};
  boost::system::error_code error;
  const boost::json::value list = boost::json::parse(text_of_file(*octets), error);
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

void judge(ImportedConfig& made, std::string_view rest) {
  try {
    const std::string whole = made.toml + std::string{rest};
    const auto warnings = config::parse_config(whole, "muster.toml").warnings;
    made.notes.insert(made.notes.end(), warnings.begin(), warnings.end());
  } catch (const config::ConfigError& error) {
    made.problem = error.what();
  }
}

int show_imported(const ImportedConfig& made) {
  print(made.toml);
  for (const std::string& note : made.notes) complain(note);
  return made.problem.empty() ? kGood : complain(made.problem, kTrouble);
}

std::string list_of(const std::vector<std::string>& items) {
  std::string out = "[";
  for (const std::string& item : items) out += (out.size() > 1 ? ", " : "") + in_toml(item);
  return out + ']';
}

std::string without_blanks(std::string_view text) {
  constexpr std::string_view kAround = " \t\n";
  const std::size_t from = text.find_first_not_of(kAround);
  if (from == std::string_view::npos) return {};
  return std::string{text.substr(from, text.find_last_not_of(kAround) + 1 - from)};
}

Result<ImportedConfig, std::string> import_config(std::string_view octets,
                                                  const ImportHints& hints) {
  try {
    JsonSettings in{octets, hints.name};
    ImportedConfig made =
        is_dcos_dns(in) ? import_dcos_dns(in, hints) : import_mesos_dns(in, hints);
    judge(made);
    return made;
  } catch (const SettingsError& error) {
    // Said out loud: the text would also begin an ImportedConfig.
    return {boost::system::in_place_error, error.what()};
  }
}

int import_file(const std::string& path) {
  const auto octets = octets_of(path);
  if (!octets) return complain(path + ": expected a readable file of at most 1 MiB", kUsage);
  const auto made = import_config(*octets, {.name = path, .masters = masters_beside(path)});
  if (!made) return complain(made.error(), kUsage);
  return show_imported(*made);
}

}  // namespace muster::cli
