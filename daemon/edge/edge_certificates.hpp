#pragma once

#include "api/edge.hpp"
#include "daemon/health/health.hpp"
#include "edge/core/apps.hpp"
#include "edge/io/certificate_watch.hpp"

namespace muster::daemon {

api::Certificates describe_certificates(const edge::CertificateWatch& certificates,
                                        const edge::Apps& apps);
/// Reports the certificates that clients will reject, and adds all others for check_certificates().
void check_edge_certificates(const edge::CertificateWatch& certificates, const edge::Apps& apps,
                             HealthReport& report);

}  // namespace muster::daemon
