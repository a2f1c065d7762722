using System.Text.Json;
using KvStore.Node.Telemetry;
using KvStore.Storage;

namespace KvStore.Node.Integrity;

/// <summary>Keeps this node's <see cref="ComparisonProgress"/> on disk, and the divergence alarm in step.</summary>
internal sealed class ComparisonProgressStore
{
    private const string DisputeMessage =
        "The nodes hold different data, and cannot prove which is right, so nothing was deleted. The nodes "
        + "that agree may be copies of a wrong one. See docs/how-to/recover.md#divergence.";

    private readonly NodeStore _store;
    private readonly Alarms _alarms;
    private volatile ComparisonProgress _current;

    public ComparisonProgressStore(NodeStore store, Alarms alarms)
    {
        _store = store;
        _alarms = alarms;
        _current = store.InitialComparisonProgress is { } json
            ? JsonSerializer.Deserialize(json, ScrubJsonContext.Default.ComparisonProgress)!
            : new ComparisonProgress();
        UpdateAlarm();
    }

    /// <summary>How far the comparison has come, as far as this node knows. Thread-safe.</summary>
    public ComparisonProgress Current => _current;

    /// <summary>Adds what a node has reported. Call it on the replication loop.</summary>
    public void Merge(ComparisonProgress reported)
    {
        var merged = _current.Merge(reported);
        if (merged == _current)
        {
            return;
        }

        Invariant.Check(
            merged.IsDisputed || !_current.IsDisputed || merged.CompletedPassMs > _current.DisputedPassMs,
            $"Convergence: the dispute in pass {_current.DisputedPassMs} was resolved without a later pass.");

        // Only the alarm is worth an fsync. If a power failure loses other progress, some work is repeated.
        var json = JsonSerializer.SerializeToUtf8Bytes(merged, ScrubJsonContext.Default.ComparisonProgress);
        _store.SaveComparisonProgress(json, sync: merged.IsDisputed != _current.IsDisputed);
        _current = merged;
        UpdateAlarm();
    }

    private void UpdateAlarm() => _alarms.Set(AlarmKind.Divergence, _current.IsDisputed ? DisputeMessage : null);
}
