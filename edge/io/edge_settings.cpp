// Follows the settings that change while the daemon runs: the certificate list and edge.d.

#include <filesystem>
#include <spdlog/spdlog.h>
#include <utility>

#include <boost/asio/post.hpp>

#include "base/io/state_file.hpp"
#include "edge/core/listeners.hpp"
#include "edge/io/controller.hpp"
#include "edge/io/haproxy_client.hpp"
#include "edge/io/port_probe.hpp"
#include "edge/io/validate_config.hpp"

namespace muster::edge {
namespace {

namespace asio = boost::asio;
namespace fs = std::filesystem;

constexpr std::size_t kMaxAdditionBytes = std::size_t{1} << 20;

/// Sets `current` and `unreadable`. A read error is not a deletion.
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

/// A copy of the controller's state, for selecting the files on the disk thread.
struct SelectionContext {
  EdgeOptions options;
  CulpritSearch search;
  std::set<Port> haproxy_ports;
};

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

}  // namespace

void Edge::Controller::invalidate_settings() {
  settings_stale_ = true;
  ++settings_generation_;
}

void Edge::Controller::check_settings() {
  const TimePoint now = Clock::now();
  if (checking_settings_ || (!settings_stale_ && now < next_settings_check_)) return;
  checking_settings_ = true;
  const bool forced = settings_stale_ || now >= next_file_retry_;
  SelectionContext context{options_, search_, configured_ports_};
  context.haproxy_ports.insert(loaded_ports_.begin(), loaded_ports_.end());
  asio::post(disk_, [this, forced, generation = settings_generation_, context = std::move(context),
                     previous = additions_] {
    std::error_code error;
    const bool tls = fs::file_size(context.options.crt_list, error) > 0 && !error;
    FileVersions versions = previous;
    read_additions(context.options.additions, versions);
    std::optional<FileSelection> selection;
    if (forced || versions.current != previous.current ||
        versions.unreadable != previous.unreadable) {
      selection = select_additions(versions, context);
    }
    asio::post(control_, [this, tls, generation, versions = std::move(versions),
                          selection = std::move(selection)]() mutable {
      change_proxy([this, tls, generation, versions = std::move(versions),
                    selection = std::move(selection)]() mutable {
        checking_settings_ = false;
        timer_.cancel();
        if (generation != settings_generation_) return;
        apply_settings(tls, std::move(versions), std::move(selection));
      });
    });
  });
}

void Edge::Controller::apply_settings(bool tls, FileVersions versions,
                                      std::optional<FileSelection> selection) {
  const TimePoint now = Clock::now();
  settings_loaded_ = true;
  settings_stale_ = false;
  next_settings_check_ = now + options_.settings_check_interval;
  additions_.current = std::move(versions.current);
  additions_.unreadable = std::move(versions.unreadable);
  MainSettings settings = proxy_.settings();
  settings.crt_list = tls ? options_.crt_list : std::string{};
  if (selection) {
    next_file_retry_ =
        selection->rejected.empty() ? TimePoint::max() : now + options_.rejected_retry_interval;
    if (!selection->validated) next_file_retry_ = now;
    if (selection->active != additions_.active) {
      additions_.active = std::move(selection->active);
      valid_sections_.clear();
      search_.clear_app_culprits();
      ++exclusions_;
    }
    settings.additions = additions_of(additions_.active);
    settings.node_listeners = options_.settings.node_listeners;
    for (const auto& [name, text] : additions_.active) {
      for (NodeListener& listener : read_listeners(text, name)) {
        settings.node_listeners.push_back(std::move(listener));
      }
    }
    const auto before = std::exchange(status_.rejected_files, std::move(selection->rejected));
    for (const auto& [name, reason] : status_.rejected_files) {
      const auto known = before.find(name);
      if (known != before.end() && known->second == reason) continue;
      spdlog::warn("edge: ignoring {}/{}: {}", options_.additions, name, reason);
    }
  }
  proxy_.set_settings(std::move(settings));
}

}  // namespace muster::edge
