#include "base/shared_string.hpp"

namespace muster {

SharedString::SharedString(std::string value)
    : data_{value.empty() ? nullptr : new Data{std::move(value)}} {}

void SharedString::release(Data* data) noexcept {
  if (Count::decrement(data->owners) == 0) delete data;
}

const std::string& SharedString::empty_string() noexcept {
  static const std::string kEmpty;  // NOLINT(readability-identifier-naming): a constant
  return kEmpty;
}

}  // namespace muster
