#pragma once

#include <cstdint>
#include <filesystem>
#include <map>
#include <optional>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

namespace muster::host {

enum class PathAccess : std::uint8_t { read, write };

/// The view of the file system that a systemd service has (systemd.exec(5), "Sandboxing").
///
/// It is derived from the unit's files rather than from `systemctl show`, which the daemon's user
/// cannot run on a host without D-Bus.
class Sandbox {
 public:
  /// Creates a sandbox without restrictions. `unit` is the name in messages.
  explicit Sandbox(std::string unit) : unit_{std::move(unit)} {}

  /// Reads the unit file and its drop-ins. Returns nothing if the unit is not installed or is
  /// masked. `root` is the root directory of the unit search path, for tests.
  static std::optional<Sandbox> of_unit(const std::string& unit,
                                        const std::filesystem::path& root = "/");
  /// Returns the sandbox of the system service in which this process runs, if there is one.
  static std::optional<Sandbox> of_this_process();

  /// Applies the [Service] section of a unit file or drop-in. Invalid lines are ignored.
  void apply(std::string_view text);

  /// Returns true if the service's command line contains the file, under any of its names.
  bool is_on_command_line(const std::filesystem::path& file) const;
  /// Returns the setting that forbids the access and the fix, or an empty string if the access is
  /// allowed. Follows symbolic links, each of which must be visible too.
  std::string denial(const std::filesystem::path& path, PathAccess access) const;

 private:
  struct Rule {
    /// Of several rules for one path, the last kind in this list applies.
    enum class Kind : std::uint8_t {
      read_only,
      writable,
      replaced,  // an empty directory covers the path, but bind mounts below it work
      bound_read_only,
      bound_writable,
      inaccessible,  // no other rule applies below the path
    };
    Kind kind;
    std::filesystem::path path;
    std::string setting;
  };

  void assign(std::string_view key, std::string_view value);
  std::string last_value(const std::string& key) const;
  std::vector<Rule> rules() const;
  std::string hiding_denial(const std::vector<Rule>& rules,
                            const std::filesystem::path& path) const;
  std::string write_denial(const std::vector<Rule>& rules, const std::filesystem::path& path) const;

  std::string unit_;
  std::map<std::string, std::vector<std::string>> values_;  // the words of each setting
};

/// Explains a failed access. Returns an empty string if this process's sandbox is not the cause.
std::string own_sandbox_denial(const std::filesystem::path& path, PathAccess access);

}  // namespace muster::host
