#pragma once

#include <string>
#include <string_view>

#include "dev/mesos/master_api.hpp"

namespace muster::dev {

/// Returns the status line and the Date header.
std::string status_line(int status);
/// Serializes a complete response. With `may_gzip`, a large body is compressed.
std::string render(ApiResponse response, bool may_gzip);

/// The wire format of an event stream.
struct StreamFormat {
  std::string head;  // the headers, including the empty line that ends them
  std::string (*frame)(std::string_view record);
  std::string end;  // sent when the stream is closed gracefully
};
/// Mesos sends each record as one HTTP chunk, framed with RecordIO.
StreamFormat mesos_stream();
/// Marathon sends Server-Sent Events without chunking or compression, until the connection closes.
StreamFormat marathon_stream();

}  // namespace muster::dev
