using KvStore.Storage;

namespace KvStore.Node.Sharding;

/// <summary>What the source's leader keeps for a target: one snapshot, and the log after it. Thread-safe.</summary>
internal sealed class ExportedSnapshot(MoveContext context)
{
    // An open snapshot keeps the engine from freeing space.
    private static readonly TimeSpan IdleTimeout = TimeSpan.FromMinutes(1);

    private readonly Lock _lock = new();
    private Reading? _reading;
    private long _usedAt;
    private bool _isStopped;
    private volatile bool _isBehind;

    /// <summary>Whether <see cref="Close"/> has something to release.</summary>
    public bool IsOpen { get; private set; }

    /// <summary>The share of the shard's keys that the snapshot has gone through, from 0 to 1.</summary>
    public double Progress { get; private set; }

    /// <summary>The size of the pages so far.</summary>
    public long SentBytes { get; private set; }

    /// <summary>Whether the target has stopped pulling, and does not report that it is at work.</summary>
    public bool IsAbandoned => IsOpen && context.Time.GetElapsedTime(_usedAt) > IdleTimeout;

    /// <summary>Notes that the target is at work. On a slow link, one page can outlast the idle timeout.</summary>
    public void KeepAlive() => _usedAt = context.Time.GetTimestamp();

    /// <summary>Replaces the snapshot with a new one, and returns its ID.</summary>
    /// <param name="shardBytes">The size of all keys of the shard.</param>
    public async Task<long> OpenAsync(SlotMove move, SlotSet slots, long shardBytes)
    {
        var (snapshot, idempotency) = await context.Loop.QueryAsync(
            replica => (context.OpenSnapshot(move, slots), replica.Store.State.Idempotency.CopyAll()));
        var pages = snapshot.ReadPages(idempotency).GetEnumerator();
        var reading = new Reading(context.Random.NextInt64(), snapshot, pages, shardBytes, move.IsHandover);
        lock (_lock)
        {
            CloseSnapshot();
            _reading = reading;
            SentBytes = 0;
            Keep(snapshot.Index);
            if (_isStopped)
            {
                CloseSnapshot();
            }
        }

        return reading.Id;
    }

    /// <summary>Reads the next page, or repeats the last one. An empty page with the index follows the rows.</summary>
    public ShardResponse ReadPage(long id, int page, bool isTargetBusy)
    {
        lock (_lock)
        {
            if (_reading is not { } reading || reading.Id != id || page - reading.Page is not (0 or 1))
            {
                return new ShardResponse { Status = ShardResponse.Types.Outcome.Lost };
            }

            // After the handover, the clients of the slots are waiting for the copy.
            var isThrottled = (isTargetBusy || context.Pacer.IsBusy) && !reading.IsHandedOver && !_isBehind;
            var divisor = isThrottled ? MoveContext.ThrottledSizeDivisor : 1;
            reading.Snapshot.PageBytes = context.Limits.MaxMessageBytes / divisor;
            if (page > reading.Page)
            {
                reading.Page = int.MinValue / 2; // After an exception, an enumerator would seem to have ended.
                reading.HasEnded = !reading.Pages.MoveNext();
                reading.Page = page;
                SentBytes += reading.HasEnded ? 0 : reading.Pages.Current.CalculateSize();
                Progress = Math.Min(1, reading.Snapshot.VisitedBytes / (reading.ShardBytes + 1.0));
            }

            Keep(reading.Snapshot.Index);
            return new ShardResponse
            {
                SnapshotId = id,
                Rows = reading.HasEnded ? new SlotRows() : reading.Pages.Current,
                Index = reading.HasEnded ? reading.Snapshot.Index : 0,
                IsHandedOver = reading.IsHandedOver,
                IsThrottled = isThrottled,
            };
        }
    }

    /// <summary>Notes that the target has the whole snapshot, and needs only the log after an index.</summary>
    public void KeepLogAfter(long index)
    {
        lock (_lock)
        {
            CloseSnapshot();
            Keep(index);
            Progress = 1;
        }
    }

    /// <summary>Releases the snapshot and the log.</summary>
    /// <param name="isStopping">Whether the store is about to close, so that no other may be opened.</param>
    public void Close(bool isStopping = false)
    {
        lock (_lock)
        {
            CloseSnapshot();
            _isStopped |= isStopping;
            IsOpen = false;
            Progress = 0;
            SentBytes = 0;
            context.Loop.Post(static replica => replica.Policies.Retention.Export = null);
        }
    }

    private void Keep(long index)
    {
        var export = (index, SentBytes);
        IsOpen = true;
        _usedAt = context.Time.GetTimestamp();
        context.Loop.Post(replica =>
        {
            replica.Policies.Retention.Export = export;
            _isBehind = replica.Policies.Retention.IsExportBehind;
        });
    }

    private void CloseSnapshot()
    {
        _reading?.Snapshot.Dispose();
        _reading = null;
    }

    private sealed record Reading(
        long Id, SlotSnapshot Snapshot, IEnumerator<SlotRows> Pages, long ShardBytes, bool IsHandedOver)
    {
        public int Page { get; set; } = -1;

        public bool HasEnded { get; set; }
    }
}
