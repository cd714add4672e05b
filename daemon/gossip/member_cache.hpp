#pragma once

#include <memory>
#include <vector>

#include "base/member.hpp"

namespace muster::daemon {

/// A value that derives from the member list. Periodic jobs use it, so that an idle daemon does not
/// visit every member.
template <class T>
class MemberCache {
 public:
  /// Returns `compute(*members)`, which is called only if `members` is not the previous list.
  template <class Compute>
  const T& get(const std::shared_ptr<const std::vector<Member>>& members, Compute compute) const {
    if (members != members_) {
      value_ = compute(*members);
      members_ = members;
    }
    return value_;
  }

 private:
  mutable std::shared_ptr<const std::vector<Member>> members_;
  mutable T value_{};
};

}  // namespace muster::daemon
