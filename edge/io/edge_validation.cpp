// Validates every change before it is written, so that HAProxy can always start from the files.

#include <spdlog/spdlog.h>
#include <utility>

#include <boost/asio/post.hpp>

#include "edge/core/listeners.hpp"
#include "edge/io/controller.hpp"
#include "edge/io/haproxy_client.hpp"
#include "edge/io/validate_config.hpp"

namespace muster::edge {
namespace {

ConfigItem section_item(const ConfigFragment& fragment) {
  return {ConfigItem::Kind::section, fragment.backend,
          digest(fragment.frontend_rules + fragment.text)};
}

}  // namespace

/// Returns true if the files may be written now. Otherwise, validation is in progress, or it has
/// excluded something and Proxy::reconcile() must run first.
boost::asio::awaitable<bool> Edge::Controller::validate_changes() {
  if (validating_ || settings_stale_ || proxy_.needs_reconcile()) co_return false;
  check_ports();
  if (proxy_.needs_reconcile()) co_return false;
  if (!proxy_.has_structural_changes()) co_return true;

  std::vector<std::pair<ConfigItem, ConfigFragment>> sections;
  auto rendering = compute([&] {
    for (ConfigFragment& fragment : proxy_.config_fragments(apps_)) {
      ConfigItem item = section_item(fragment);
      sections.emplace_back(std::move(item), std::move(fragment));
    }
  });
  co_await std::move(rendering);
  ConfigItems items;
  std::vector<ConfigFragment> unvalidated;
  std::map<AppPort, ExcludedPort> excluded;
  for (auto& [item, fragment] : sections) {
    if (search_.is_culprit(item) || search_.is_withheld(item)) {
      const std::string_view reason = search_.is_culprit(item) ? kCulpritReason : kWithheldReason;
      excluded.emplace(fragment.port, ExcludedPort{fragment.backend, std::string{reason}});
    } else if (!valid_sections_.contains(item)) {
      unvalidated.push_back(std::move(fragment));
    }
    items.insert(std::move(item));
  }
  if (!excluded.empty()) {
    proxy_.exclude_ports(std::move(excluded));
    co_return false;
  }
  if (!unvalidated.empty()) {
    validate_sections(std::move(unvalidated));
    co_return false;
  }
  if (failure_) {
    resolve_failure();
    co_return false;
  }

  record_written_items(std::move(items));
  co_return true;
}

/// Records the contents of the next write, as candidates for the last known good configuration.
void Edge::Controller::record_written_items(ConfigItems sections) {
  valid_sections_ = sections;
  ConfigItems items = std::move(sections);
  for (const Port port : proxy_.service_ports(apps_).extra) {
    items.insert({ConfigItem::Kind::port, std::to_string(port.number()), {}});
  }
  for (const auto& [name, text] : additions_.active) {
    items.insert({ConfigItem::Kind::file, name, digest(text)});
  }
  written_items_ = std::move(items);
  written_additions_ = additions_.active;
  loaded_items_current_ = false;
  configured_ports_ = proxy_.open_ports();
  for (const auto& [name, text] : additions_.active) configured_ports_.merge(bound_ports(text));
  if (!status_.responsive && has_no_listener(options_.settings.stats_socket)) {
    loaded_ports_ = configured_ports_;
  }
}

void Edge::Controller::validate_sections(std::vector<ConfigFragment> fragments) {
  validating_ = true;
  boost::asio::post(disk_, [this, fragments = std::move(fragments),
                            settings = proxy_.settings()]() mutable {
    Rejections result = find_rejected_fragments(
        fragments, [&settings](std::span<const ConfigFragment> some) -> ValidationResult {
          ValidationResult outcome = validate_config(settings, some);
          // The daemon's sandbox prevents compiling regular expressions, but HAProxy's does
          // not.
          if (outcome && outcome->find("jit compilation failed") != std::string::npos)
            outcome->clear();
          return outcome;
        });
    boost::asio::post(control_, [this, fragments = std::move(fragments),
                                 result = std::move(result)]() mutable {
      change_proxy([this, fragments = std::move(fragments), result = std::move(result)]() mutable {
        apply_validation(fragments, std::move(result));
      });
    });
  });
}

/// Accepts the sections that could not be validated. If one is invalid, the reload fails and the
/// culprit search finds it.
void Edge::Controller::apply_validation(const std::vector<ConfigFragment>& fragments,
                                        Rejections result) {
  validating_ = false;
  timer_.cancel();
  if (!result.base_error.empty()) {
    log_once_.warn("edge: HAProxy rejects the configuration even without apps: " +
                   result.base_error);
  }
  for (const ConfigFragment& fragment : fragments) {
    if (result.fragments.contains(fragment.port) || result.undecided.contains(fragment.port))
      continue;
    valid_sections_.insert(section_item(fragment));
  }
  for (auto& [port, rejected] : result.fragments) {
    rejected.reason = "HAProxy rejects the configuration from its labels: " + rejected.reason;
    spdlog::warn("edge: skipping port {} of {}: {}", port.index, port.app, rejected.reason);
    ++exclusions_;
  }
  if (!result.fragments.empty()) proxy_.exclude_ports(std::move(result.fragments));
}

}  // namespace muster::edge
