#include "cli/trace/trace_report.hpp"

#include <algorithm>
#include <cstdio>
#include <unistd.h>
#include <utility>

#include <boost/json.hpp>

#include "cli/ask.hpp"
#include "cli/table.hpp"

namespace muster::cli {
namespace {

constexpr std::size_t kStepWidth = 10;

}  // namespace

Steps::Steps(bool json) : json_{json}, colour_{isatty(STDOUT_FILENO) != 0} {}

void Steps::say(Verdict verdict, const std::string& step, const std::string& what) {
  trouble_ = trouble_ || verdict == Verdict::bad;
  if (json_) {
    boost::json::value good = nullptr;
    if (verdict != Verdict::unknown) good = verdict == Verdict::good;
    all_.push_back(boost::json::object{{"step", step}, {"good", std::move(good)}, {"what", what}});
    return;
  }
  const char* mark = verdict == Verdict::good ? "✓" : verdict == Verdict::bad ? "✗" : "–";
  const char* colour = verdict == Verdict::good  ? "\x1b[32m"
                       : verdict == Verdict::bad ? "\x1b[31m"
                                                 : "\x1b[2m";
  print((colour_ ? colour : std::string{}) + mark + (colour_ ? "\x1b[0m" : "") + " " + step +
        std::string(kStepWidth - std::min(kStepWidth, step.size()), ' ') + printable(what) + '\n');
  std::fflush(stdout);
}

int Steps::finish() {
  if (json_) {
    print_json(boost::json::object{{"good", !trouble_}, {"steps", std::move(all_)}});
  }
  return trouble_ ? kTrouble : kGood;
}

std::string took(double milliseconds) {
  char text[32];
  std::snprintf(text, sizeof text, "%.1f ms", milliseconds);
  return text;
}

}  // namespace muster::cli
