#pragma once

#include <string>

#include <prometheus/counter.h>
#include <prometheus/family.h>
#include <prometheus/gauge.h>
#include <prometheus/histogram.h>
#include <prometheus/registry.h>

/// Each function registers a metric, or returns the one already registered under that name. The
/// registry owns the result. A family is a metric with labels: `family.Add(labels)` gives a series.
namespace muster::metrics {

using GaugeFamily = prometheus::Family<prometheus::Gauge>;
using CounterFamily = prometheus::Family<prometheus::Counter>;
using HistogramFamily = prometheus::Family<prometheus::Histogram>;

prometheus::Gauge& gauge(prometheus::Registry&, const std::string& name, const std::string& help);
prometheus::Counter& counter(prometheus::Registry&, const std::string& name,
                             const std::string& help);
prometheus::Histogram& histogram(prometheus::Registry&, const std::string& name,
                                 const std::string& help,
                                 const prometheus::Histogram::BucketBoundaries& buckets);

GaugeFamily& gauge_family(prometheus::Registry&, const std::string& name, const std::string& help);
CounterFamily& counter_family(prometheus::Registry&, const std::string& name,
                              const std::string& help);
HistogramFamily& histogram_family(prometheus::Registry&, const std::string& name,
                                  const std::string& help);

}  // namespace muster::metrics
