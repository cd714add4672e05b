#include "base/app.hpp"

#include <doctest/doctest.h>

using namespace muster;

TEST_CASE("task_prefix extracts the app from a Marathon task ID") {
  struct Row {
    const char* task;
    const char* prefix;
  };
  const Row rows[] = {
      {"shop_web.f2c1f1a2-5b1e-11e9-8647-d663bd873d93", "shop_web"},
      {"web.old.f2c1f1a2-5b1e-11e9-8647-d663bd873d93", "web.old"},
      {"web.instance-f2c1f1a2-5b1e-11e9-8647-d663bd873d93._app.1", "web"},
      {"web.marathon-f2c1f1a2-5b1e-11e9-8647-d663bd873d93", "web"},
      {"data_redis.f2c1f1a2-5b1e-11e9-8647-d663bd873d93.4", "data_redis"},
      {"web.1", ""},
      {"compose_web_1", ""},
      {"", ""},
  };
  for (const Row& row : rows) {
    CAPTURE(row.task);
    CHECK(task_prefix(TaskId{row.task}) == row.prefix);
  }
  CHECK(task_prefix("/shop/web") == "shop_web");
  CHECK(task_prefix("/web.old") == "web.old");
}

TEST_CASE("only edge labels are kept, with uppercase names") {
  Labels kept;
  for (const auto& [name, value] : Labels{{"HAPROXY_GROUP", "external"},
                                          {"haproxy_0_vhost", "www.example.org"},
                                          {"org.apache.aurora.metadata.HAPROXY_0_PATH", "/a"},
                                          {"HAPROXY_", "x"},
                                          {"VIP_0", "/web:80"}}) {
    keep_edge_label(name, value, kept);
  }
  CHECK(kept == Labels{{"HAPROXY_GROUP", "external"},
                       {"HAPROXY_0_VHOST", "www.example.org"},
                       {"HAPROXY_0_PATH", "/a"}});
}

TEST_CASE("an access label with a typo in its prefix is kept") {
  for (const char* name : {"HAPROXI_0_AUTH", "ha_proxy_0_auth", "HAPROXY-0-AUTH", "HAPROXY0_AUTH",
                           "APROXY_0_BACKEND_NETWORK_ALLOWED_ACL"}) {
    CHECK_MESSAGE(is_edge_label(name), name);
  }
  for (const char* name : {"PROXY_AUTH", "HTTP_PROXY_AUTH", "AUTH", "HAPROXI_0_VHOST"}) {
    CHECK_FALSE_MESSAGE(is_edge_label(name), name);
  }
}

TEST_CASE("an access label that is commented out is no typo") {
  for (const std::string_view name :
       {"#HAPROXY_0_AUTH", "xHAPROXY_0_AUTH", "XHAPROXY_0_AUTH",
        "_HAPROXY_0_BACKEND_NETWORK_ALLOWED_ACL", "OLD_HAPROXY_0_AUTH"}) {
    CHECK_FALSE_MESSAGE(is_edge_label(name), name);
  }
  for (const std::string_view name :
       {" HAPROXY_0_AUTH", "HHAPROXY_0_AUTH", "-HAPROXY_0_AUTH", "XAPROXY_0_AUTH"}) {
    CHECK_MESSAGE(is_edge_label(name), name);
  }
}

TEST_CASE("an app with too many edge labels keeps only those that define its routes") {
  Labels kept;
  keep_edge_label("HAPROXY_0_VHOST", "a.org", kept);
  for (int i = 0; i < 1100; ++i) keep_edge_label("HAPROXY_" + std::to_string(i), "", kept);
  keep_edge_label("HAPROXY_0_AUTH", "realm:user:hash", kept);
  keep_edge_label("HAPROXY_GROUP", "external", kept);
  CHECK(kept.erase(std::string{kTooManyEdgeLabels}) == 1);
  CHECK(kept == Labels{{"HAPROXY_0_AUTH", ""},
                       {"HAPROXY_0_VHOST", "a.org"},
                       {"HAPROXY_GROUP", "external"}});
}

TEST_CASE("an overlong edge label is marked as truncated, and too many labels become one marker") {
  Labels kept;
  keep_edge_label("HAPROXY_0_BACKEND_NETWORK_ALLOWED_ACL", std::string(5000, '1'), kept);
  CHECK(kept.begin()->second == std::string(kMaxEdgeLabel, '1') + "…");
  for (int i = 0; i < 10; ++i) {
    keep_edge_label("HAPROXY_" + std::to_string(i) + "_VHOST", std::string(3000, 'a'), kept);
  }
  CHECK(kept == Labels{{std::string{kTooManyEdgeLabels}, ""}});
}
