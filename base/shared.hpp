#pragma once

#include <compare>
#include <memory>
#include <utility>

namespace muster {

/// An immutable, reference-counted value that compares by content. A default-constructed Shared
/// dereferences to `T{}`.
template <class T>
class Shared {
 public:
  Shared() = default;
  explicit Shared(T value) : value_{std::make_shared<const T>(std::move(value))} {}

  const T& operator*() const noexcept {
    static const T kDefault{};  // NOLINT(readability-identifier-naming): a constant
    return value_ == nullptr ? kDefault : *value_;
  }
  const T* operator->() const noexcept { return &**this; }
  /// Returns true if a value was set, even one equal to `T{}`.
  explicit operator bool() const noexcept { return value_ != nullptr; }

  friend bool operator==(const Shared& a, const Shared& b) {
    return a.value_ == b.value_ || *a == *b;
  }
  friend std::strong_ordering operator<=>(const Shared& a, const Shared& b) {
    return a.value_ == b.value_ ? std::strong_ordering::equal : *a <=> *b;
  }

 private:
  std::shared_ptr<const T> value_;
};

}  // namespace muster
