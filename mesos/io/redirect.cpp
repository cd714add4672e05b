#include "mesos/io/redirect.hpp"

#include <algorithm>
#include <utility>

namespace muster::mesos {

Target Targets::next() {
  if (!leader_ && skips_left_ > 0 && list_[at_ % list_.size()] == former_leader_) {
    --skips_left_;
    ++at_;
  }
  const Target target = leader_ ? *leader_ : in_list(list_[at_ % list_.size()]);
  asked_ = target.url;
  return target;
}

void Targets::fail_over(const MasterUrl& former, const MasterUrl& leader) {
  constexpr int kSkippedRounds = 15;  // about 20 s; a former leader can be elected again
  former_leader_ = former;
  skips_left_ = kSkippedRounds;
  leader_ = in_list(leader);
  leader_->trusted = true;
}

void Targets::replace(std::vector<MasterUrl> list) {
  list_ = std::move(list);
  leader_.reset();
  at_ = tried_ = 0;
  skips_left_ = 0;
}

Target Targets::in_list(const MasterUrl& url) const {
  const bool configured = std::find(list_.begin(), list_.end(), url) != list_.end();
  return {url, configured, configured};
}

Result<Target, std::string> Targets::redirect(const Target& from, std::string_view location) {
  const auto url = redirected(from.url, location);
  if (!url) return url.error();
  Target to = in_list(*url);
  to.trusted = to.configured || from.configured;
  if (from.trusted && !to.trusted) {
    // The leader of yesterday is not in the list, so what it says is not enough. The list is.
    forget_leader();
  }
  return to;
}

bool Targets::failed(bool learnt) {
  if (learnt) {
    tried_ = 0;  // the leader is asked again first, after a pause
    return true;
  }
  forget_leader();
  // One that was asked because it led may have been the one whose turn it is, or not.
  if (asked_ == list_[at_ % list_.size()]) ++at_;
  if (++tried_ < list_.size()) return false;
  tried_ = 0;
  return true;
}

bool refuses_streaming(unsigned status) noexcept {
  return status == 400 || status == 401 || status == 403 || status == 404 || status == 405 ||
         status == 406 || status == 415 || status == 501;
}

}  // namespace muster::mesos
