#include "host/sandbox.hpp"

#include <algorithm>
#include <deque>
#include <unistd.h>
#include <utility>

#include "base/io/process.hpp"
#include "base/text.hpp"
#include "host/system_files.hpp"

namespace muster::host {
namespace {

namespace fs = std::filesystem;

constexpr int kMaxSymlinks = 40;  // the kernel's MAXSYMLINKS
constexpr std::string_view kHomeDirectories = "/home /root /run/user";

/// Returns the absolute path without symbolic links, `..` or a trailing slash. Unlike
/// weakly_canonical(), it also follows a link into a hidden directory.
fs::path follow_links(const fs::path& path) {
  std::error_code error;
  const fs::path absolute = fs::absolute(path, error).relative_path();
  std::deque<fs::path> remaining{absolute.begin(), absolute.end()};
  fs::path resolved = "/";
  for (int followed = 0; !remaining.empty();) {
    const fs::path part = std::move(remaining.front());
    remaining.pop_front();
    if (part.empty() || part == ".") continue;
    resolved = part == ".." ? resolved.parent_path() : resolved / part;
    const fs::path target = fs::read_symlink(resolved, error);
    if (error || ++followed > kMaxSymlinks) continue;
    resolved = target.is_absolute() ? "/" : resolved.parent_path();
    const fs::path relative = target.relative_path();
    remaining.insert(remaining.begin(), relative.begin(), relative.end());
  }
  return resolved;
}

bool is_within(const fs::path& path, const fs::path& directory) {
  return std::mismatch(directory.begin(), directory.end(), path.begin(), path.end()).first ==
         directory.end();
}

}  // namespace

std::optional<Sandbox> Sandbox::of_service() {
  const auto output = run_program({"systemctl", "show", "muster.service"});
  if (!output || output->status != 0) return std::nullopt;
  return from_properties(output->text);
}

Sandbox Sandbox::from_properties(std::string_view properties) {
  using Kind = Mount::Kind;
  Sandbox sandbox;
  const auto add_fixed = [&](const std::string& setting, Kind kind, std::string_view paths) {
    if (!properties.contains('\n' + setting + '\n')) return;
    for (const fs::path path : split(paths)) sandbox.mounts_.push_back({kind, path, setting});
  };
  const auto add_listed = [&](const std::string& key, Kind kind, const fs::path& base = "/") {
    for (const std::string& word : values_of(properties, key)) {
      // A bind mount has the form SOURCE:DESTINATION:OPTIONS.
      const auto fields = split(word, ":");
      if (fields.empty()) continue;
      const bool is_bind = key.starts_with("Bind") && fields.size() > 1;
      const fs::path path = follow_links(base / trim(fields[is_bind ? 1 : 0], "-+"));
      const Mount* const parent = sandbox.mount_of(path);
      // Only a bind mount can expose a path below a hidden directory.
      if (!is_bind && parent != nullptr && parent->kind == Kind::hidden) continue;
      sandbox.mounts_.push_back({kind, path, key + word});
    }
  };
  add_fixed("ProtectSystem=strict", Kind::read_only, "/");
  add_fixed("ProtectSystem=strict", Kind::writable, "/dev /proc /sys /home /root /run/user");
  add_fixed("ProtectHome=read-only", Kind::read_only, kHomeDirectories);
  add_fixed("ProtectHome=yes", Kind::hidden, kHomeDirectories);
  add_fixed("ProtectHome=tmpfs", Kind::hidden, kHomeDirectories);
  add_fixed("PrivateTmp=yes", Kind::hidden, "/tmp /var/tmp");
  add_listed("InaccessiblePaths=", Kind::hidden);
  add_listed("ReadOnlyPaths=", Kind::read_only);
  add_listed("ReadWritePaths=", Kind::writable);
  add_listed("BindReadOnlyPaths=", Kind::read_only);
  add_listed("BindPaths=", Kind::writable);
  add_listed("StateDirectory=", Kind::writable, "/var/lib");
  add_listed("RuntimeDirectory=", Kind::writable, "/run");
  add_listed("CacheDirectory=", Kind::writable, "/var/cache");
  add_listed("LogsDirectory=", Kind::writable, "/var/log");
  sandbox.command_line_ = values_of(properties, "ExecStart=");
  return sandbox;
}

Sandbox Sandbox::from_mounts(std::string_view mounts) {
  using Kind = Mount::Kind;
  Sandbox sandbox;
  for (const std::string_view line : split(mounts, "\n")) {
    const auto fields = split(line);  // ID PARENT DEVICE SOURCE PATH OPTIONS ...
    if (fields.size() <= 5) continue;
    Mount mount{fields[5].starts_with("ro") ? Kind::read_only : Kind::writable, fields[4],
                "ProtectSystem= or ReadOnlyPaths="};
    if (fields[3].ends_with("/inaccessible/dir")) {
      mount = {Kind::hidden, fields[4], "ProtectHome= or InaccessiblePaths="};
    } else if (fields[3].contains("/systemd-private-")) {
      mount = {Kind::hidden, fields[4], "PrivateTmp="};
    }
    sandbox.mounts_.push_back(std::move(mount));
  }
  return std::ranges::count(sandbox.mounts_, Kind::hidden, &Mount::kind) > 0 ? sandbox : Sandbox{};
}

const Sandbox::Mount* Sandbox::mount_of(const fs::path& path) const {
  const Mount* deepest = nullptr;
  for (const Mount& mount : mounts_) {
    if (!is_within(path, mount.path)) continue;
    if (deepest == nullptr || is_within(mount.path, deepest->path)) deepest = &mount;
  }
  return deepest;
}

bool Sandbox::is_on_command_line(const fs::path& file) const {
  const fs::path wanted = follow_links(file);
  return std::ranges::any_of(command_line_, [&wanted](std::string_view word) {
    if (word.starts_with("--")) word.remove_prefix(std::min(word.find('='), word.size() - 1) + 1);
    return word.starts_with('/') && follow_links(word) == wanted;
  });
}

std::string Sandbox::denial(const fs::path& path, PathAccess access) const {
  const fs::path target = follow_links(path);
  for (const fs::path& location : {path.lexically_normal(), target}) {
    const Mount* const mount = mount_of(location);
    if (mount == nullptr || mount->kind != Mount::Kind::hidden) continue;
    return mount->setting + " in muster.service hides " + location.string() +
           " from the daemon; use a path outside " + mount->path.string() +
           ", or change that setting with `systemctl edit muster`";
  }
  const Mount* const mount = access == PathAccess::write ? mount_of(target) : nullptr;
  if (mount == nullptr || mount->kind != Mount::Kind::read_only) return {};
  return mount->setting + " in muster.service makes " + target.string() +
         " read-only for the daemon; run `systemctl edit muster`, add ReadWritePaths=" +
         target.string() + " under [Service], and restart the daemon";
}

std::string own_sandbox_denial(const fs::path& path, PathAccess access) {
  if (::access(path.c_str(), access == PathAccess::write ? W_OK : R_OK) == 0) return {};
  return Sandbox::from_mounts(read_or_empty("/proc/self/mountinfo")).denial(path, access);
}

}  // namespace muster::host
