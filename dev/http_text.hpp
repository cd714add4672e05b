#pragma once

#include <string>
#include <string_view>

#include "dev/mesos/master_api.hpp"

namespace muster::dev {

/// "HTTP/1.1 200 OK" and the date.
std::string status_line(int status);
/// A whole answer; its body packed if it `may` be and is worth it.
std::string render(ApiResponse response, bool may_gzip);

/// How the records of an event stream go over the wire.
struct StreamForm {
  std::string head;  // headers, and the empty line behind them
  std::string (*frame)(std::string_view record);
  std::string end;
};
/// Mesos': each record in RecordIO, as one chunk.
StreamForm mesos_stream();
/// Marathon's: Server-Sent Events, neither chunked nor packed, until the connection ends.
StreamForm marathon_stream();

}  // namespace muster::dev
