#pragma once

#include "metrics/http_server.hpp"

namespace muster::metrics {

/// Returns the embedded docs/runbook.md as HTML, with the same anchors as the file. Alerts
/// (`runbook_url`) and the problems on the status page link to its sections.
HttpResponse runbook_response();

}  // namespace muster::metrics
