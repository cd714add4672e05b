#pragma once

#include <cstddef>
#include <functional>
#include <string>
#include <vector>

#include <boost/json/value.hpp>

#include "base/endpoint.hpp"
#include "cli/commands.hpp"

namespace muster::cli {

/// What another balancer or name server says, held against what muster would say in its place.
struct Comparison {
  std::vector<std::string> alike;   // "42 VIPs"
  std::vector<std::string> better;  // differs on purpose
  std::vector<std::string> look;    // to be understood before anybody relies on muster
};

/// What muster has: its /v1/vips and /v1/tasks.
struct OurVips {
  const boost::json::value& vips;
  const boost::json::value& tasks;
};

/// `theirs` is the answer of dcos-net to GET /v1/vips. It has no addresses of named VIPs; `resolve`
/// gives what this machine's resolver has for a name, which beside dcos-net is its word.
Comparison compare_vips(const boost::json::value& theirs, const OurVips& ours,
                        const std::function<std::vector<IpAddress>(const std::string&)>& resolve);

/// Both are answers to GET /v1/axfr, as Mesos-DNS gives it.
Comparison compare_names(const boost::json::value& theirs, const boost::json::value& ours);

/// `muster compare URL`: asks the server there for /v1/vips or, if it has none, for /v1/axfr, and
/// this node's daemon for the same. kGood: nothing to look at; kTrouble: something; kFailed: no
/// answer; kUsage: no such URL.
int compare(const Target& target, const std::string& url);

}  // namespace muster::cli
