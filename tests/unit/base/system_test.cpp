#include <algorithm>
#include <fcntl.h>

#include <doctest/doctest.h>

#include "base/io/local_addresses.hpp"
#include "base/io/process.hpp"
#include "base/io/state_file.hpp"
#include "base/io/unique_fd.hpp"
#include "tests/support/test_folder.hpp"

using namespace muster;
using namespace std::chrono_literals;

TEST_CASE("UniqueFd closes its descriptor on assignment and destruction") {
  const auto is_open = [](int fd) { return ::fcntl(fd, F_GETFD) >= 0; };
  const int first = ::open("/dev/null", O_RDONLY);
  const int second = ::open("/dev/null", O_RDONLY);
  {
    UniqueFd owner{first};
    owner = UniqueFd{second};
    CHECK_FALSE(is_open(first));
    CHECK(is_open(second));
  }
  CHECK_FALSE(is_open(second));
  CHECK(UniqueFd{}.close().has_value());
}

TEST_CASE("replace_file sets the given mode, and read_text enforces its limit") {
  const testing::TestFolder directory;
  const auto path = directory.path() / "file";
  const std::string text(10'000, 'x');
  CHECK(read_text(path).error() == boost::system::errc::no_such_file_or_directory);
  REQUIRE(replace_file(path, "old"));
  REQUIRE(replace_file(path, text, 0644));
  CHECK(std::filesystem::status(path).permissions() == std::filesystem::perms{0644});
  CHECK(read_text(path, text.size()).value() == text);
  CHECK(read_text(path, text.size() - 1).error() == boost::system::errc::file_too_large);
  CHECK(read_text("/proc/self/status").value().starts_with("Name:"));
}

TEST_CASE("run_program returns the exit status and the selected output") {
  const std::vector<std::string> script{"sh", "-c", "cat; echo out; echo err >&2; exit 3"};
  CHECK(run_program(script).value().status == 3);
  CHECK(run_program(script).value().text == "out\n");
  CHECK(run_program(script, {.capture_stderr = true}).value().text == "out\nerr\n");
  CHECK(run_program(script, {.max_output_bytes = 2}).value().text == "ou");
  CHECK(run_program({"/nonexistent"}).error() == boost::system::errc::no_such_file_or_directory);
}

TEST_CASE("run_program passes on only the standard descriptors") {
  const UniqueFd inheritable{::open("/dev/null", O_RDONLY)};
  const std::string path = "/proc/self/fd/" + std::to_string(inheritable.get());
  CHECK(run_program({"test", "-e", path}).value().status == 1);
  CHECK(run_program({"test", "-e", "/proc/self/fd/2"}).value().status == 0);
}

TEST_CASE("run_program kills a program that exceeds the timeout") {
  for (const char* script : {"exec sleep 600", "exec sleep 600 >&-"}) {
    const auto output = run_program({"sh", "-c", script}, {.timeout = 100ms}).value();
    CHECK(output.timed_out);
    CHECK(output.status == -1);
  }
}

TEST_CASE("local_addresses omits the ignored interface") {
  const auto loopback = *IpAddress::parse("127.0.0.1");
  CHECK(std::ranges::count(local_addresses(), loopback) == 1);
  CHECK(std::ranges::count(local_addresses("lo"), loopback) == 0);
}
