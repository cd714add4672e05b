// Validates every change before it is written, so that HAProxy can always start from the files.

#include <spdlog/spdlog.h>
#include <utility>

#include <boost/asio/post.hpp>

#include "edge/core/listeners.hpp"
#include "edge/io/ask.hpp"
#include "edge/io/controller.hpp"
#include "edge/io/trial.hpp"

namespace muster::edge {
namespace {

ConfigItem section_item(const OwnPart& part) {
  return {ConfigItem::Kind::section, part.backend, digest(part.guard + part.text)};
}

}  // namespace

/// Returns true if the files may be written now. Otherwise, validation is in progress, or it has
/// excluded something and Proxy::steer() must run first.
bool Edge::Controller::validate_changes() {
  if (validating_ || settings_stale_ || proxy_.needs_steer()) return false;
  check_ports();
  if (proxy_.needs_steer()) return false;
  if (!proxy_.has_structural_changes()) return true;

  ConfigItems items;
  std::vector<OwnPart> unvalidated;
  std::map<AppPort, LeftOut> excluded;
  for (OwnPart& part : proxy_.own_parts(apps_)) {
    ConfigItem item = section_item(part);
    if (search_.is_culprit(item) || search_.is_withheld(item)) {
      const std::string_view reason = search_.is_culprit(item) ? kCulpritReason : kWithheldReason;
      excluded.emplace(part.port, LeftOut{part.backend, std::string{reason}});
    } else if (!valid_sections_.contains(item)) {
      unvalidated.push_back(std::move(part));
    }
    items.insert(std::move(item));
  }
  if (!excluded.empty()) {
    proxy_.leave_out(std::move(excluded));
    return false;
  }
  if (!unvalidated.empty()) {
    validate_sections(std::move(unvalidated));
    return false;
  }
  if (failure_) {
    resolve_failure();
    return false;
  }

  valid_sections_ = items;
  for (const Port port : proxy_.service_ports(apps_).more) {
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
  if (!status_.answers && has_no_listener(options_.settings.stats_socket)) {
    loaded_ports_ = configured_ports_;
  }
  return true;
}

void Edge::Controller::validate_sections(std::vector<OwnPart> parts) {
  validating_ = true;
  boost::asio::post(
      disk_, [this, parts = std::move(parts), settings = proxy_.settings()]() mutable {
        Refused result = find_refused(parts, [&settings](std::span<const OwnPart> some) -> Verdict {
          Verdict verdict = validate_config(settings, some);
          // The daemon's sandbox prevents compiling regular expressions, but HAProxy's does not.
          if (verdict && verdict->find("jit compilation failed") != std::string::npos)
            verdict->clear();
          return verdict;
        });
        boost::asio::post(control_,
                          [this, parts = std::move(parts), result = std::move(result)]() mutable {
                            apply_validation(parts, std::move(result));
                          });
      });
}

/// Accepts the sections that could not be validated. If one is invalid, the reload fails and the
/// culprit search finds it.
void Edge::Controller::apply_validation(const std::vector<OwnPart>& parts, Refused result) {
  validating_ = false;
  timer_.cancel();
  if (!result.rest.empty()) {
    log_once_.warn("edge: HAProxy rejects the configuration even without apps: " + result.rest);
  }
  for (const OwnPart& part : parts) {
    if (result.parts.contains(part.port) || result.undecided.contains(part.port)) continue;
    valid_sections_.insert(section_item(part));
  }
  for (auto& [port, refused] : result.parts) {
    refused.why = "HAProxy rejects the configuration from its labels: " + refused.why;
    spdlog::warn("edge: skipping port {} of {}: {}", port.index, port.app, refused.why);
    ++exclusions_;
  }
  if (!result.parts.empty()) proxy_.leave_out(std::move(result.parts));
}

}  // namespace muster::edge
