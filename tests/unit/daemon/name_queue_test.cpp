#include "daemon/dns/name_queue.hpp"

#include <chrono>
#include <memory>
#include <string>

#include <doctest/doctest.h>

#include "tests/support/lb_samples.hpp"

namespace muster::daemon {
namespace {

using namespace std::chrono_literals;
using muster::testing::added;
using muster::testing::allocation;

constexpr TimePoint kStart{1000s};

ClusterDelta with_vip(const std::string& name) {
  ClusterDelta delta;
  delta.vips.push_back(added(allocation(name, "11.0.0.1")));
  return delta;
}

struct Scene {
  bool served = true;
  std::string published;  // a letter for each: of its VIP's name, or t for one of tasks alone
  NameQueue queue{[this] { return served; },
                  [this](const ClusterDelta& delta) {
                    published += delta.vips.empty() ? 't' : delta.vips[0].after->name.str()[0];
                  }};
};

TEST_CASE("names are published at once where the kernel serves what it was told") {
  Scene scene;
  scene.queue.add(with_vip("a.x"), kStart);
  scene.queue.add({}, kStart);
  CHECK(scene.published == "at");
  scene.served = false;
  scene.queue.add({}, kStart);  // no new address is in it
  CHECK(scene.published == "att");
  CHECK_FALSE(scene.queue.waits());
}

TEST_CASE("a new VIP's name waits for the kernel, and what follows waits behind it") {
  Scene scene;
  scene.served = false;
  scene.queue.add(with_vip("a.x"), kStart);
  scene.queue.add({}, kStart + 1ms);
  scene.queue.add(with_vip("b.x"), kStart + 2ms);
  scene.queue.look(kStart + 100ms);
  CHECK(scene.published.empty());
  CHECK(scene.queue.waits());
  SUBCASE("until it serves them") {
    scene.served = true;
    scene.queue.look(kStart + 110ms);
  }
  SUBCASE("or has refused for long enough") {
    scene.queue.look(kStart + NameQueue::kLongest);
  }
  SUBCASE("or names are to be withdrawn, which must not come again") {
    scene.queue.flush();
  }
  CHECK(scene.published == "atb");
  CHECK_FALSE(scene.queue.waits());
}

}  // namespace
}  // namespace muster::daemon
