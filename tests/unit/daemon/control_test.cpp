#include "daemon/lifecycle/control.hpp"

#include <cstring>
#include <stdexcept>
#include <sys/resource.h>
#include <sys/socket.h>
#include <sys/stat.h>
#include <sys/un.h>
#include <thread>
#include <unistd.h>

#include <boost/asio/bind_cancellation_slot.hpp>
#include <boost/asio/io_context.hpp>
#include <boost/asio/post.hpp>
#include <boost/json/serialize.hpp>
#include <boost/system/errc.hpp>
#include <doctest/doctest.h>

#include "tests/support/test_folder.hpp"

namespace muster::daemon {
namespace {

namespace json = boost::json;

/// A folder of its own, and a control socket in it with a thread that serves.
class Room {
 public:
  ~Room() { stop(); }
  std::filesystem::path path() const { return folder_.path() / "run" / "control.sock"; }
  void open() {
    control_ = std::make_unique<Control>(
        context_.get_executor(), path(), [](const json::object& request, Control::Peer peer) {
          if (request.contains("throw")) throw std::logic_error{"bug"};
          return json::object{{"ok", true}, {"echo", request}, {"uid", peer.uid}};
        });
    REQUIRE(control_->start());
    tasks_.spawn(control_->run());
  }
  void serve() {
    if (control_ == nullptr) open();
    thread_ = std::thread{[this] { context_.run(); }};
  }
  /// How much is to be done now, if that ends at all before `limit`.
  std::size_t work(std::size_t limit) {
    std::size_t done = 0;
    while (done < limit && context_.poll_one() > 0) ++done;
    return done;
  }
  void stop() {
    if (!thread_.joinable()) return;
    boost::asio::post(context_, [this] { tasks_.stop(); });
    thread_.join();
    control_.reset();
  }
  /// What comes back until the other side hangs up.
  std::string ask(const std::string& text, bool half_close = false) const {
    const int fd = dial();
    REQUIRE(fd >= 0);
    (void)::send(fd, text.data(), text.size(), MSG_NOSIGNAL);
    if (half_close) ::shutdown(fd, SHUT_WR);
    std::string answer;
    char part[4096];
    for (ssize_t got = 0; (got = ::recv(fd, part, sizeof part, 0)) > 0;) {
      answer.append(part, static_cast<std::size_t>(got));
    }
    ::close(fd);
    return answer;
  }
  int dial() const {
    sockaddr_un at{};
    at.sun_family = AF_UNIX;
    std::strcpy(at.sun_path, path().c_str());
    const int fd = ::socket(AF_UNIX, SOCK_STREAM | SOCK_CLOEXEC, 0);
    if (::connect(fd, reinterpret_cast<const sockaddr*>(&at), sizeof at) == 0) return fd;
    ::close(fd);
    return -1;
  }

 private:
  testing::TestFolder folder_;
  boost::asio::io_context context_{1};
  TaskGroup tasks_{context_.get_executor()};
  std::unique_ptr<Control> control_;
  std::thread thread_;
};

TEST_CASE("control: a command that throws fails, and later commands still work") {
  Room room;
  room.serve();
  for (std::size_t i = 0; i <= kMaxControlConnections; ++i) {
    CHECK(room.ask("{\"do\": \"x\", \"throw\": 1}\n").starts_with("{\"ok\":false"));
  }
  CHECK(room.ask("{\"do\": \"x\"}\n").starts_with("{\"ok\":true"));
}

TEST_CASE("control: one line asks, one answers, and the socket goes with the daemon") {
  Room room;
  room.serve();
  struct stat info {};
  REQUIRE(::stat(room.path().c_str(), &info) == 0);
  CHECK((info.st_mode & 0777U) == 0660U);
  CHECK(room.ask("{\"do\": \"x\"}\n") ==
        "{\"ok\":true,\"echo\":{\"do\":\"x\"},\"uid\":" + std::to_string(::geteuid()) + "}\n");
  room.stop();
  CHECK_FALSE(std::filesystem::exists(room.path()));
}

TEST_CASE(
    "control: what is no request is refused, or the connection ends, and the next is served") {
  Room room;
  room.serve();
  for (const char* bad : {"\n", "x\n", "[]\n", "{}\n", "{\"do\": 7}\n", "{\"do\": \"x\"\n"}) {
    CAPTURE(bad);
    const std::string response = room.ask(bad);
    CHECK(response.starts_with("{\"ok\":false,\"error\":\""));
    CHECK(response.find("\\\"do\\\"") != std::string::npos);
  }
  CHECK(room.ask(std::string(kMaxControlLine + 1, 'x')).empty());
  CHECK(room.ask(std::string(kMaxControlLine / 2, '[') + '\n').starts_with("{\"ok\":false"));
  CHECK(room.ask("{\"do\": \"x\"}", true).empty());  // the line never ends
  // As many that say nothing as there may be: the next is turned away, and served when they go.
  std::vector<int> silent;
  for (std::size_t i = 0; i < kMaxControlConnections; ++i) silent.push_back(room.dial());
  CHECK(room.ask("{\"do\": \"x\"}\n").empty());
  for (const int fd : silent) ::close(fd);
  bool served = false;
  for (int i = 0; i < 1000 && !served; ++i) served = !room.ask("{\"do\": \"x\"}\n").empty();
  CHECK(served);
}

TEST_CASE("control: without descriptors it waits for some, and does not spin") {
  Room room;
  room.open();
  // One is served before: the sanitizer opens a pipe when it meets a type for the first time.
  ::close(room.dial());
  room.work(1000);
  const int client = room.dial();
  REQUIRE(client >= 0);
  const int next = ::dup(client);
  ::close(next);
  rlimit before{};
  REQUIRE(::getrlimit(RLIMIT_NOFILE, &before) == 0);
  const rlimit none{static_cast<rlim_t>(next), before.rlim_max};
  REQUIRE(::setrlimit(RLIMIT_NOFILE, &none) == 0);
  const std::size_t worked = room.work(1000);
  REQUIRE(::setrlimit(RLIMIT_NOFILE, &before) == 0);
  CHECK(worked < 100);
  room.serve();
  REQUIRE(::send(client, "{}\n", 3, MSG_NOSIGNAL) == 3);
  char answer[100];
  CHECK(::recv(client, answer, sizeof answer, 0) > 0);
  ::close(client);
}

TEST_CASE("control: a socket left behind is replaced, a living daemon's and a file are not") {
  Room room;
  room.serve();
  boost::asio::io_context context;
  Control second{context.get_executor(), room.path(), nullptr};
  CHECK(second.start().error() == boost::system::errc::address_in_use);
  CHECK_FALSE(room.ask("{\"do\": \"x\"}\n").empty());

  Room other;
  std::filesystem::create_directories(other.path().parent_path());
  sockaddr_un at{};
  at.sun_family = AF_UNIX;
  std::strcpy(at.sun_path, other.path().c_str());
  const int left = ::socket(AF_UNIX, SOCK_STREAM | SOCK_CLOEXEC, 0);
  REQUIRE(::bind(left, reinterpret_cast<const sockaddr*>(&at), sizeof at) == 0);
  ::close(left);
  other.serve();
  CHECK_FALSE(other.ask("{\"do\": \"x\"}\n").empty());

  Room third;
  std::filesystem::create_directories(third.path());
  Control file{context.get_executor(), third.path(), nullptr};
  CHECK(file.start().error() == boost::system::errc::file_exists);
}

}  // namespace
}  // namespace muster::daemon
