using Microsoft.Extensions.Configuration;
using Microsoft.Extensions.Options;

namespace KvStore.ServiceDefaults;

/// <summary>The settings that decide how telemetry is set up. The SDK reads the other <c>OTEL_*</c> ones.</summary>
/// <param name="HasOtlpEndpoint">Whether there is a collector for traces and logs.</param>
/// <param name="TracesPerSecond">
/// The limit of the <see cref="TraceSampler"/>, which applies if <c>OTEL_TRACES_SAMPLER</c> is unset or asks for every
/// trace. Null if another sampler is configured, in which case the SDK creates it.
/// </param>
/// <param name="TracesKeys"><c>TRACE_KEYS</c>: whether spans may contain keys.</param>
internal sealed record TelemetrySettings(bool HasOtlpEndpoint, double? TracesPerSecond, bool TracesKeys)
{
    private const double DefaultTracesPerSecond = 50;

    /// <exception cref="OptionsValidationException">The exception has one failure per invalid setting.</exception>
    public static TelemetrySettings Read(IConfiguration configuration)
    {
        List<string> errors = [];
        var endpoint = Get("OTEL_EXPORTER_OTLP_ENDPOINT");
        if (endpoint is not null
            && !(Uri.TryCreate(endpoint, UriKind.Absolute, out var url) && url.Scheme is "http" or "https"))
        {
            errors.Add($"OTEL_EXPORTER_OTLP_ENDPOINT is '{endpoint}', but must be an absolute URL such as "
                + "http://localhost:4317.");
        }

        var isRateLimited = Get("OTEL_TRACES_SAMPLER") is null or "always_on" or "parentbased_always_on";
        var rate = DefaultTracesPerSecond;
        if (isRateLimited
            && Get("OTEL_TRACES_SAMPLER_ARG") is { } text
            && !(double.TryParse(text, CultureInfo.InvariantCulture, out rate) && rate is >= 0.001 and <= 1_000_000))
        {
            errors.Add(
                $"OTEL_TRACES_SAMPLER_ARG is '{text}', but must be a number from 0.001 to 1000000: traces per second.");
        }

        var tracesKeys = Get("TRACE_KEYS") is null or "true"; // The program has checked and normalized its settings.
        return errors.Count == 0
            ? new TelemetrySettings(endpoint is not null, isRateLimited ? rate : null, tracesKeys)
            : throw new OptionsValidationException(Options.DefaultName, typeof(TelemetrySettings), errors);

        string? Get(string name) => configuration[name]?.Trim() is { Length: > 0 } value ? value : null;
    }
}
