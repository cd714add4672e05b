#pragma once

#include "base/io/http/url.hpp"

/// The URL of a Mesos master or agent.
namespace muster::mesos {

using namespace http;
using MasterUrl = http::Url;

}  // namespace muster::mesos
