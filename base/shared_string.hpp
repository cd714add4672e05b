#pragma once

#include <compare>
#include <string>
#include <utility>

#include <boost/smart_ptr/intrusive_ref_counter.hpp>

namespace muster {

/// An immutable, reference-counted string that compares by content. It is a single pointer, half
/// the size of a std::shared_ptr, because IDs are the keys of the largest tables. Different threads
/// may use copies of the same string.
class SharedString {
 public:
  SharedString() noexcept = default;
  explicit SharedString(std::string value);
  SharedString(const SharedString& other) noexcept : data_{other.data_} {
    if (data_ != nullptr) Count::increment(data_->owners);
  }
  SharedString(SharedString&& other) noexcept : data_{std::exchange(other.data_, nullptr)} {}
  SharedString& operator=(SharedString other) noexcept {
    std::swap(data_, other.data_);
    return *this;
  }
  ~SharedString() {
    if (data_ != nullptr) release(data_);
  }

  const std::string& str() const noexcept {
    return data_ != nullptr ? data_->value : empty_string();
  }
  bool empty() const noexcept { return data_ == nullptr; }

  friend bool operator==(const SharedString& a, const SharedString& b) noexcept {
    return a.data_ == b.data_ || a.str() == b.str();
  }
  friend std::strong_ordering operator<=>(const SharedString& a, const SharedString& b) noexcept {
    return a.data_ == b.data_ ? std::strong_ordering::equal : a.str() <=> b.str();
  }

 private:
  using Count = boost::thread_safe_counter;
  struct Data {
    std::string value;
    Count::type owners{1};
  };

  static void release(Data* data) noexcept;
  static const std::string& empty_string() noexcept;

  Data* data_ = nullptr;  // null for the empty string
};

}  // namespace muster
