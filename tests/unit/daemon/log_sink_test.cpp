#include "daemon/lifecycle/log_sink.hpp"

#include <array>
#include <fcntl.h>
#include <memory>
#include <spdlog/logger.h>
#include <string>
#include <thread>
#include <unistd.h>

#include <doctest/doctest.h>

#include "base/io/unique_fd.hpp"

namespace muster::daemon {
namespace {

constexpr std::size_t kPage = 4096;

/// A logger that writes to a pipe of one page.
struct PipedLog {
  PipedLog() {
    std::array<int, 2> ends{};
    REQUIRE(::pipe2(ends.data(), O_CLOEXEC) == 0);
    reader = UniqueFd{ends[0]};
    writer = UniqueFd{ends[1]};
    REQUIRE(::fcntl(writer.get(), F_SETPIPE_SZ, kPage) > 0);
    logger.sinks().push_back(std::make_shared<DroppingSink>(writer.get(), dropped));
    logger.set_pattern("%v");
  }

  /// Waits for data.
  std::string read() const {
    std::string text(2 * kPage, '\0');
    const ssize_t size = ::read(reader.get(), text.data(), text.size());
    text.resize(size > 0 ? static_cast<std::size_t>(size) : 0);
    return text;
  }

  UniqueFd reader;
  UniqueFd writer;
  std::atomic<std::uint64_t> dropped{0};
  spdlog::logger logger{""};
};

TEST_CASE("a stalled log drops lines after one wait, and reports their number when it resumes") {
  PipedLog log;
  log.logger.info("first");
  const TimePoint start = Clock::now();
  for (int line = 0; line < 100; ++line) log.logger.info("lost");
  CHECK(Clock::now() - start < 50 * DroppingSink::kWaitBudget);
  CHECK(log.dropped == 100);
  CHECK(log.read() == "first\n");
  log.logger.info("lost after the report has filled the pipe");
  CHECK(log.read().starts_with("log: dropped 100 lines"));
  CHECK(log.dropped == 101);
}

TEST_CASE("a truncated line does not swallow the next one") {
  PipedLog log;
  log.logger.info(std::string(2 * kPage, 'x'));
  CHECK(log.read() == std::string(kPage, 'x'));
  log.logger.info("next");
  CHECK(log.read().starts_with("\nlog: dropped 1 lines"));
}

TEST_CASE("a critical line waits for a slow reader although the wait budget is spent") {
  PipedLog log;
  log.logger.info("first");
  log.logger.info("lost");
  REQUIRE(log.dropped == 1);
  std::string received;
  std::thread reader{[&] {
    std::this_thread::sleep_for(Duration{20});
    for (std::string text = log.read(); !text.empty(); text = log.read()) received += text;
  }};
  log.logger.critical("the reason");
  log.writer = {};
  reader.join();
  CHECK(received.ends_with("\nthe reason\n"));
  CHECK(log.dropped == 1);
}

}  // namespace
}  // namespace muster::daemon
