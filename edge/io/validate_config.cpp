#include "edge/io/validate_config.hpp"

#include <filesystem>
#include <system_error>

#include "base/io/process.hpp"
#include "base/io/unsynced_file.hpp"
#include "edge/core/additions.hpp"
#include "edge/core/proxy.hpp"
#include "edge/io/certs/selection.hpp"

namespace muster::edge {
namespace {

namespace fs = std::filesystem;

constexpr Duration kValidationTimeout{60'000};  // 10,000 sections take about a second of CPU time
constexpr std::size_t kMaxOutputBytes = std::size_t{64} << 10;  // the first messages suffice

ValidationResult validate_in(const fs::path& directory, const MainSettings& settings,
                             std::span<const ConfigFragment> fragments,
                             std::map<std::string, std::string>* ignored) {
  static const std::string placeholder = certs::make_placeholder_certificate();
  const fs::path certificate = directory / "placeholder.pem";
  const fs::path config = directory / "try.cfg";
  for (const std::string_view map : all_maps()) {
    if (!write_unsynced(directory / map, {})) return std::nullopt;
  }
  const std::string text = validation_config_text(settings, fragments, certificate.string());
  if (!write_unsynced(certificate, placeholder) || !write_unsynced(config, text)) {
    return std::nullopt;
  }
  const auto result = run_program(
      {"haproxy", "-c", "-f", config.string()},
      {.timeout = kValidationTimeout, .capture_stderr = true, .max_output_bytes = kMaxOutputBytes});
  if (!result || result->status < 0) return std::nullopt;
  if (ignored != nullptr) *ignored = ignored_lines(text, result->text);
  if (result->status == 0) return std::string{};
  const std::string alert = first_alert(result->text);
  return alert.empty() ? "`haproxy -c` exited with status " + std::to_string(result->status)
                       : alert;
}

}  // namespace

ValidationResult validate_config(MainSettings settings, std::span<const ConfigFragment> fragments,
                                 std::map<std::string, std::string>* ignored) {
  const fs::path directory = fs::path{settings.directory} / "trial";
  settings.directory = directory.string();
  settings.closed_at_start.clear();  // HAProxy does not check a disabled frontend
  std::error_code error;
  fs::create_directories(directory, error);
  // The configuration contains password hashes.
  if (!error) fs::permissions(directory, fs::perms::owner_all, error);
  ValidationResult outcome =
      error ? std::nullopt : validate_in(directory, settings, fragments, ignored);
  fs::remove_all(directory, error);
  return outcome;
}

}  // namespace muster::edge
