#include "edge/io/addition_files.hpp"

#include <utility>

#include "base/io/state_file.hpp"
#include "edge/core/listeners.hpp"
#include "edge/io/haproxy_client.hpp"
#include "edge/io/port_probe.hpp"
#include "edge/io/validate_config.hpp"

namespace muster::edge {
namespace {

namespace fs = std::filesystem;

constexpr std::size_t kMaxAdditionBytes = std::size_t{1} << 20;

/// `haproxy -c` opens no listener, so probe them separately.
std::string unavailable_listener(const std::string& text, const SelectionContext& context) {
  for (const NodeListener& listener : read_listeners(text, {})) {
    for (unsigned number = listener.ports.first; number <= listener.ports.last; ++number) {
      const Port port = *Port::from(number);
      const auto failure = probe_bind(listener.address, port);
      if (!failure || (failure->in_use && context.haproxy_ports.contains(port) &&
                       !has_no_listener(context.options.settings.stats_socket))) {
        continue;
      }
      return "it binds port " + std::to_string(number) + ", but " + failure->reason;
    }
  }
  return {};
}

std::string screen_file(const std::string& name, const std::string& text,
                        const SelectionContext& context) {
  if (context.search.is_culprit({ConfigItem::Kind::file, name, digest(text)})) {
    return std::string{kCulpritReason};
  }
  std::string reason = find_permission_error(text, context.options.permissions);
  if (reason.empty()) reason = find_file_conflict(text, context.options.settings);
  return reason.empty() ? unavailable_listener(text, context) : reason;
}

}  // namespace

void read_additions(const fs::path& directory, FileVersions& versions) {
  versions.current.clear();
  versions.unreadable.clear();
  std::error_code error;
  for (fs::directory_iterator entry{directory, error}; !error && entry != fs::directory_iterator{};
       entry.increment(error)) {
    std::error_code ignored;
    const std::string name = entry->path().filename().string();
    if (entry->path().extension() != ".cfg" || entry->is_directory(ignored)) continue;
    const auto bytes = entry->is_other(ignored)
                           ? make_error_code(boost::system::errc::invalid_argument)
                           : read_file(entry->path(), kMaxAdditionBytes);
    if (bytes) {
      versions.current[name].assign(reinterpret_cast<const char*>(bytes->data()), bytes->size());
    } else if (!name.starts_with('.')) {  // editors' lock files are dangling links
      versions.unreadable[name] = "it cannot be read: " + bytes.error().message();
    }
  }
  if (!error || error == std::errc::no_such_file_or_directory) return;
  for (const auto& [name, text] : versions.active) {
    if (versions.current.contains(name)) continue;
    versions.unreadable[name] = "its directory cannot be read: " + error.message();
  }
}

FileSelection select_additions(FileVersions versions, const SelectionContext& context) {
  if (versions.current.empty() && versions.active.empty()) return {{}, versions.unreadable, true};
  // A withheld file is rolled back like an edit, so it stays if another file depends on it.
  AdditionFiles withheld;
  for (const auto& [name, text] : versions.current) {
    if (context.search.is_withheld({ConfigItem::Kind::file, name, digest(text)})) {
      withheld.emplace(name, text);
    }
  }
  for (const auto& [name, text] : withheld) {
    versions.current.erase(name);
    const auto loaded = versions.loaded.find(name);
    if (loaded != versions.loaded.end() && loaded->second != text) versions.current.insert(*loaded);
  }
  const auto screen = [&](const std::string& name, const std::string& text) {
    return screen_file(name, text, context);
  };
  const auto validate = [&](const AdditionFiles& files) {
    MainSettings settings = context.options.settings;
    settings.additions = additions_of(files);
    return validate_config(std::move(settings), {});
  };
  FileSelection selection = select_files(versions, {screen, validate});
  for (const auto& [name, text] : withheld) selection.rejected[name] = kWithheldReason;
  return selection;
}

}  // namespace muster::edge
