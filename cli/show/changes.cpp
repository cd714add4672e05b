// `muster changes`: the daemon's recent events, as a table or as a stream.

#include <algorithm>
#include <chrono>
#include <cstdio>
#include <ctime>
#include <fmt/chrono.h>
#include <poll.h>
#include <set>
#include <unistd.h>

#include "api/cluster.hpp"
#include "base/text.hpp"
#include "cli/ask.hpp"
#include "cli/commands.hpp"
#include "cli/show/diagnosis.hpp"
#include "cli/table.hpp"

namespace muster::cli {
namespace {

constexpr Duration kFollowInterval{500};
/// The daemon keeps this many events (RecentChanges::kMax).
constexpr std::size_t kKeptEvents = 200;

/// Selects the events that contain a text. If the text names an app, it also selects the events of
/// the app's VIPs, whose names may differ from the app's.
class EventFilter {
 public:
  EventFilter(const Target& target, const std::string& text)
      : target_{target}, text_{text}, words_{ascii_lower(text)} {
    if (const auto app = text.empty() ? AskError{} : fetch_app(target, text)) {
      words_.insert(ascii_lower(app->app));
      for (const api::VipReport& vip : app->vips) words_.insert(vip.label);
    }
  }

  /// Adds the VIPs that the app has declared since. Unlike a diagnosis, this queries no other node.
  void refresh() {
    if (text_.empty()) return;
    for (const auto& task :
         fetch_or_empty<api::Tasks>(target_, "/v1/tasks?app=" + escaped(text_))) {
      if (!task.app.empty()) words_.insert(ascii_lower(task.app));
      for (const api::TaskPort& port : task.ports)
        words_.insert(port.vips.begin(), port.vips.end());
    }
  }

  bool matches(const api::Change& change) const {
    const std::string text = ascii_lower(change.text);
    return std::ranges::any_of(words_,
                               [&text](const std::string& word) { return text.contains(word); });
  }

 private:
  Target target_;
  std::string text_;
  std::set<std::string> words_;
};

/// Formats the time in UTC, as the daemon's log does.
std::string clock_time(double unix_time) {
  return fmt::format("{:%F %T}", fmt::gmtime(static_cast<std::time_t>(unix_time)));
}

std::string show_changes(const api::Changes& recent, bool is_filtered) {
  const std::chrono::duration<double> now = std::chrono::system_clock::now().time_since_epoch();
  Rows rows{{"AGE", "TIME (UTC)", "EVENT"}};
  for (const api::Change& change : recent.changes) {
    rows.push_back({span(now.count() - change.at), clock_time(change.at), change.text});
  }
  if (rows.size() > 1) return table(rows);
  return is_filtered ? "no recent change matches\n" : "no changes since the daemon started\n";
}

/// Waits until the next request is due. Returns false if the output has failed or its reader has
/// left, which a write would show only at the next event.
bool pause_while_output_is_open() {
  if (std::fflush(stdout) != 0 || std::ferror(stdout) != 0) return false;
  pollfd output{.fd = STDOUT_FILENO, .events = 0, .revents = 0};
  return ::poll(&output, 1, static_cast<int>(kFollowInterval.count())) <= 0;
}

/// Prints each event once, oldest first. It compares sets of IDs, because a daemon that restarts
/// after its clock was set back continues with lower IDs.
class EventPrinter {
 public:
  EventPrinter(const Target& target, const std::string& text)
      : json_{target.json}, filter_{target, text} {}

  void print_new(const boost::json::value& response) {
    const auto events = api::from_json<api::Changes>(response).changes;
    const auto is_new = [this](const api::Change& event) { return !seen_.contains(event.id); };
    if (has_printed_ && events.size() >= kKeptEvents && std::ranges::all_of(events, is_new)) {
      complain("warning: some events may be missing, because the daemon keeps only the last " +
               std::to_string(kKeptEvents));
    }
    const auto is_excluded = [&](const auto& event) {
      return is_new(event) && !filter_.matches(event);
    };
    if (has_printed_ && std::ranges::any_of(events, is_excluded)) filter_.refresh();
    for (std::size_t i = events.size(); i-- > 0;) {
      if (!is_new(events[i]) || !filter_.matches(events[i])) continue;
      if (json_) {
        print_json(response.at("changes").at(i));
      } else {
        print(clock_time(events[i].at) + "  " + printable(events[i].text) + '\n');
      }
    }
    seen_.clear();
    for (const api::Change& event : events) seen_.insert(event.id);
    has_printed_ = true;
  }

 private:
  bool json_;
  EventFilter filter_;
  std::set<std::uint64_t> seen_;  // the IDs in the previous response
  bool has_printed_ = false;
};

}  // namespace

int changes(const Target& target, const std::string& part) {
  const auto response = ask_daemon(target, "/v1/changes");
  if (!response) return complain(target, response.error());
  auto recent = api::from_json<api::Changes>(*response);
  const EventFilter filter{target, part};
  std::erase_if(recent.changes, [&filter](const auto& change) { return !filter.matches(change); });
  if (target.json) {
    print_json(part.empty() ? *response : api::to_json(recent));
  } else {
    print(show_changes(recent, !part.empty()));
  }
  return kGood;
}

int follow_changes(const Target& target, const std::string& part) {
  const auto first = ask_daemon(target, "/v1/changes");
  if (!first) return complain(target, first.error());
  EventPrinter printer{target, part};
  printer.print_new(*first);
  bool is_connected = true;
  while (pause_while_output_is_open()) {
    const auto response = ask_daemon(target, "/v1/changes");
    if (response) {
      if (!is_connected) complain("the daemon responds again");
      printer.print_new(*response);
    } else if (is_connected) {
      complain("retrying: " + response.error().line);
    }
    is_connected = static_cast<bool>(response);
  }
  return kFailed;
}

}  // namespace muster::cli
