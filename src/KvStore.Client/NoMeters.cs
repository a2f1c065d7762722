using System.Diagnostics.Metrics;

namespace KvStore.Client;

/// <summary>
/// Keeps a <see cref="SocketsHttpHandler"/> from publishing metrics. Each one would add two instruments to the process
/// that outlive it, and that every later instrument and listener has to pass.
/// </summary>
public sealed class NoMeters : IMeterFactory
{
    private readonly Meter _meter = new(nameof(NoMeters));

    // A disposed meter publishes no instruments.
    private NoMeters() => _meter.Dispose();

    /// <summary>The value for <see cref="SocketsHttpHandler.MeterFactory"/>.</summary>
    public static NoMeters Instance { get; } = new();

    /// <inheritdoc/>
    public Meter Create(MeterOptions options) => _meter;

    /// <inheritdoc/>
    public void Dispose() => _meter.Dispose();
}
