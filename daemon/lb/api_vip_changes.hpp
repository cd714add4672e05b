#pragma once

#include <atomic>
#include <cstddef>
#include <cstdint>
#include <map>
#include <memory>
#include <set>
#include <string>
#include <utility>

#include "daemon/http/api_parts.hpp"
#include "daemon/lb/vip_feed.hpp"

namespace muster::daemon {

/// `/v1/vips?since=N&open=ID,ID`: what has changed since state N; `since=0&first=M`: M VIPs to
/// begin with. All viewers share one reading of the VIPs, which is made anew at most every other
/// second, and only while somebody asks. Those that know the same state share one answer, too.
class VipChanges : public std::enable_shared_from_this<VipChanges> {
 public:
  VipChanges();
  Answer answer(const ApiSources&, const HttpRequest&);

 private:
  struct Reading;
  struct Wanted {
    std::uint64_t since = 0;
    std::size_t first = 0;  // 0: all
    std::set<std::uint64_t> open = {};
    VipFilter filter;
  };
  bool is_due(const RecentChanges&, TimePoint now);
  static std::shared_ptr<const Reading> read(const ApiSources&);
  void take(const Reading&);
  HttpResponse tell(const Wanted&);

  // The control thread's: what happened last, when that was seen, and when all was read.
  std::string newest_;
  TimePoint changed_{};
  TimePoint read_{};
  std::atomic<Duration> cost_{Duration{0}};  // of a reading

  // For answers of Cost::listing, which are made one at a time:
  VipFeed feed_;
  /// Of the present state, by what viewers know and how much they want first.
  std::map<std::pair<std::uint64_t, std::size_t>, HttpResponse> told_;
};

}  // namespace muster::daemon
