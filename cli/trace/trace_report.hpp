#pragma once

#include <cstdint>
#include <string>

#include <boost/json/array.hpp>

namespace muster::cli {

enum class Verdict : std::uint8_t { good, bad, unknown };

/// What `muster trace` prints. Each step is shown as it is known, so that a step that hangs is the
/// last one seen.
class Steps {
 public:
  explicit Steps(bool json);

  void say(Verdict verdict, const std::string& step, const std::string& what);
  void check(bool good, const std::string& step, const std::string& what) {
    say(good ? Verdict::good : Verdict::bad, step, what);
  }

  /// The exit status: kTrouble if some step is not right.
  int finish();

 private:
  bool json_;
  bool colour_;
  bool trouble_ = false;
  boost::json::array all_;
};

/// "1.2 ms"
std::string took(double milliseconds);

}  // namespace muster::cli
