// When HAProxy does not take its configuration: which app it is that keeps all others waiting.

#include <algorithm>
#include <optional>
#include <span>
#include <spdlog/spdlog.h>
#include <string>
#include <utility>

#include <boost/asio/post.hpp>

#include "edge/io/edge.hpp"
#include "edge/io/trial.hpp"

namespace muster::edge {

namespace asio = boost::asio;

/// Right after Proxy::steer(): what it has laid out goes with the apps of now.
void Edge::look_for_refused() {
  if (!std::exchange(suspects_, false) || searching_) return;
  searching_ = true;
  asio::post(disk_, [this, parts = proxy_.own_parts(apps_), settings = proxy_.settings()] {
    const auto attempt = [&settings](std::span<const OwnPart> some) -> Verdict {
      const ProgramResult tried = try_text(settings.folder, trial_text(settings, some));
      if (tried.status < 0) return std::nullopt;
      return tried.status == 0 ? std::string{} : first_alert(tried.output);
    };
    asio::post(control_, [this, found = find_refused(parts, attempt)]() mutable {
      take_refused(std::move(found));
    });
  });
}

void Edge::take_refused(Refused found) {
  searching_ = false;
  if (!found.rest.empty() && status_.answers) {
    status_.error =
        "HAProxy rejected the new configuration and continues with the previous one: " + found.rest;
    spdlog::error("edge: {}", status_.error);
  }
  if (found.parts.empty()) return;
  for (const auto& [port, refused] : found.parts) {
    spdlog::warn("edge: skipping port {} of {} because HAProxy rejected its configuration: {}",
                 port.index, port.app, refused.why);
  }
  proxy_.leave_out(std::move(found.parts));
  if (status_.answers) status_.error.clear();
  reload_pause_ = kReloadPause;
  next_reload_ = std::min(next_reload_, Clock::now() + kReloadPause);
  timer_.cancel();
}

}  // namespace muster::edge
