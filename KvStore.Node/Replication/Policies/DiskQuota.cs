using KvStore.Node.Configuration;
using KvStore.Node.Execution;
using KvStore.Node.Telemetry;
using KvStore.Storage;

namespace KvStore.Node.Replication;

/// <summary>
/// The quota (Rule 19 in docs/replication.md). On every node, it turns measurements of the disk into the
/// headroom that Raft reports to the leader. On the leader, it decides whether a write may grow the data. Used only on
/// the replication loop, except where documented.
/// </summary>
internal sealed class DiskQuota(
    ReplicaOptions options, NodeStore store, RaftStatus raft, LogRetention retention, Alarms alarms)
{
    private const long BytesPerMb = 1 << 20;

    // An entry is stored twice: in the log and in the state machine.
    private const int DiskBytesPerEntryByte = 2;

    // The default reserve has space for the WAL files and the log, and for a compaction, which can rewrite all data.
    private const long BaseReserveBytes = 128 * BytesPerMb;

    private const string Remedy = "Reads and deletes still work.";

    private static readonly TimeSpan MeasurementInterval = TimeSpan.FromMilliseconds(250);

    private long? _maxAppendedBytes; // At which this node's space is used up; null before the first measurement.
    private TimeSpan _nextMeasurementAt;
    private long _remeasureBelowBytes;
    private long _measuredLargeWriteCount;
    private long _maxOverdrawnBytes; // The appended bytes at which the overdraft is used up too.
    private long _fullOverdraftBytes; // While none of it is used.
    private long _maxDrainingBytes; // The size of an entry that would take half of the reserve.
    private string? _shortage; // Why this node is full; null if it is not.
    private long _rejectionCount;
    private volatile QuotaStatus _status = new(UsedBytes: 0, LimitBytes: 0);

    /// <summary>The latest measurement; zeros while the node has no usable store. Thread-safe.</summary>
    public QuotaStatus Status => _status;

    /// <summary>The number of writes that this node has refused for lack of space. Thread-safe.</summary>
    public long RejectionCount => Volatile.Read(ref _rejectionCount);

    /// <summary>The size of the further entries that this node has space for; null if it has no limit.</summary>
    public long? OwnHeadroomBytes => _maxAppendedBytes is { } max ? Math.Max(0, max - raft.AppendedBytes) : null;

    /// <summary>
    /// What the workers of a job queue may log beyond <see cref="OwnHeadroomBytes"/>. They record a lock or an event
    /// before they delete a job, so without that a full queue could not be worked off.
    /// </summary>
    public long OwnOverdraftBytes => Math.Max(0, _maxOverdrawnBytes - raft.AppendedBytes - (OwnHeadroomBytes ?? 0));

    /// <summary>
    /// The headroom that a copy of moving slots leaves to clients. With that much left, the node is not full yet, and
    /// the engine already hurries to compress fresh rows.
    /// </summary>
    public long ClientReserveBytes { get; private set; }

    /// <summary>What the followers have reported, if this node is the leader.</summary>
    public QuorumHeadroom Followers { get; } = new(raft);

    /// <summary>
    /// Whether new writes must wait until the followers of a new leader have reported their headroom. No entry could be
    /// committed before those responses anyway.
    /// </summary>
    public bool IsAwaitingReports => _maxAppendedBytes is not null && Followers.IsAwaitingReports;

    /// <summary>Whether this leader is out of space, and the others could accept writes without it.</summary>
    public bool ShouldTransferLeadership => OwnHeadroomBytes == 0 && Followers.CanWriteWithoutLeader;

    private bool HasUnmeasuredLargeWrite => _measuredLargeWriteCount != store.State.AssembledWriteCount;

    /// <summary>
    /// Measures the disk at intervals, and whenever a sixteenth of the headroom has been used. Other nodes can share
    /// the volume, and fill it with the same writes. It also measures after each large write, whose data the
    /// measurements among its fragments have left out.
    /// </summary>
    public void MeasureIfDue(TimeSpan now)
    {
        if (now < _nextMeasurementAt && !(OwnHeadroomBytes < _remeasureBelowBytes) && !HasUnmeasuredLargeWrite)
        {
            return;
        }

        _measuredLargeWriteCount = store.State.AssembledWriteCount;
        _nextMeasurementAt = now + MeasurementInterval;
        if (store.MeasureDisk() is { } usage)
        {
            OnMeasured(usage, now);
        }

        alarms.Set(AlarmKind.Quota, _shortage ?? DescribeQuorumShortage());
        store.State.LogTail.WritableBytes = GetHeadroomBytes() + GetOverdraftBytes();
    }

    /// <summary>Measures in the middle of an iteration, but only if a large write has just become whole.</summary>
    /// <remarks>Any other measurement waits for the next iteration, when this one's entries are on the disk.</remarks>
    public void MeasureAfterLargeWrite(TimeSpan now)
    {
        if (HasUnmeasuredLargeWrite)
        {
            MeasureIfDue(now);
        }
    }

    /// <summary>On the leader, returns the size of the further entries that it and a quorum have space for.</summary>
    public long GetHeadroomBytes() => Math.Min(OwnHeadroomBytes ?? long.MaxValue, Followers.GetQuorumBytes());

    /// <summary>On the leader, returns what it and a quorum allow beyond <see cref="GetHeadroomBytes"/>.</summary>
    public long GetOverdraftBytes() => Math.Min(
        (OwnHeadroomBytes + OwnOverdraftBytes) ?? long.MaxValue,
        Followers.GetQuorumBytes(withOverdraft: true)) - GetHeadroomBytes();

    /// <summary>
    /// On the leader, decides whether a write that does not fit into <see cref="GetHeadroomBytes"/> is logged anyway.
    /// Any client can make a write look like a worker's, so each kind of growth ends at a threshold of the measured
    /// use. The more a kind helps to empty the store, the later it ends, so that the others cannot stop it.
    /// </summary>
    /// <param name="excessBytes">By how much its entry exceeds the headroom.</param>
    public bool CanOverdraw(Transaction txn, long excessBytes)
    {
        var remainingBytes = GetOverdraftBytes() - excessBytes;

        // A job or a batch of deletes can be larger than the whole overdraft, so one such entry may end beyond it.
        var toleranceBytes = txn.Entry is { DataBytes: var bytes } && bytes <= _maxDrainingBytes ? bytes : 0;
        return txn.GrowthKind switch
        {
            GrowthKind.None => true,
            GrowthKind.Draining => remainingBytes + toleranceBytes > 0,
            GrowthKind.Working => remainingBytes > _fullOverdraftBytes / 8,
            GrowthKind.Tolerated => remainingBytes > _fullOverdraftBytes / 2,
            _ => false,
        };
    }

    /// <summary>Counts a write that does not fit into <see cref="GetHeadroomBytes"/>, and returns its result.</summary>
    public WriteResult.Rejected Refuse()
    {
        Volatile.Write(ref _rejectionCount, _rejectionCount + 1);
        var reason = _shortage ?? DescribeQuorumShortage()
            ?? $"The write is larger than the space that is left. {Remedy} Delete data, or add space.";
        return new WriteResult.Rejected(reason) { IsOutOfSpace = true };
    }

    private void OnMeasured(DiskUsage usage, TimeSpan now)
    {
        var usedBytes = usage.StateBytes + store.State.UnappliedBytes;
        var baseReserveBytes = Math.Min(usage.CapacityBytes / 4, BaseReserveBytes);
        var compactionBytes = Math.Max(
            Math.Min(BaseReserveBytes + usedBytes, DiskUsage.MaxReserveBytes),
            usage.BlobBytes / DiskUsage.BlobReserveDivisor);
        var reserveBytes = options.MinFreeDiskBytes ?? Math.Min(usage.CapacityBytes / 4, compactionBytes);
        var spareBytes = usage.AvailableBytes - reserveBytes - store.State.UnappliedBytes;
        var disk = new Limit(spareBytes / DiskBytesPerEntryByte, MarginBytes: baseReserveBytes / 32);
        var quota = options.QuotaBytes is { } quotaBytes
            ? new Limit(quotaBytes - usedBytes, Math.Max(quotaBytes / 100, Math.Min(quotaBytes / 16, 2 * BytesPerMb)))
            : disk;

        // A node is full one margin before its limit, and stays so until it has two, so that it does not alternate.
        var margins = _shortage is null ? 1 : 2;
        if (disk.IsWithin(margins))
        {
            _shortage = $"The disk of {options.NodeId} is nearly full: {usage.AvailableBytes / BytesPerMb} MiB are "
                + $"free, and {reserveBytes / BytesPerMb} MiB must stay free (MIN_FREE_DISK_MB). {Remedy} "
                + "Delete data, or enlarge the volume.";
        }
        else if (quota.IsWithin(margins))
        {
            _shortage = $"The data on {options.NodeId} has reached the quota of {options.QuotaBytes / BytesPerMb} MiB. "
                + $"{Remedy} Delete data, or raise QUOTA_MB.";
        }
        else
        {
            _shortage = null;
        }

        var headroomBytes = _shortage is null ? Math.Min(disk.HeadroomBytes, quota.HeadroomBytes) : 0;
        Followers.AmpleBytes = Math.Clamp(usedBytes / 4, 1, DiskUsage.MaxReserveBytes) + quota.MarginBytes;
        _maxAppendedBytes = raft.AppendedBytes + headroomBytes;
        ClientReserveBytes = 2 * (disk.HeadroomBytes < quota.HeadroomBytes ? disk : quota).MarginBytes;
        var isDiskLow = disk.IsWithin(margins: 3);
        var isNearQuota = options.QuotaBytes is not null && quota.IsWithin(margins: 3);
        retention.OnDiskMeasured(usage, options.QuotaBytes, isDiskLow, isNearQuota, now);
        store.SetShortOfSpace(isNearQuota, isDiskLow);
        _remeasureBelowBytes = headroomBytes - (headroomBytes / 16);

        var overdraftBytes = baseReserveBytes / 4;
        var diskOverdraftBytes = Math.Min(overdraftBytes, reserveBytes / 2) / DiskBytesPerEntryByte;
        var quotaOverdraftBytes = Math.Min(overdraftBytes, (options.QuotaBytes ?? long.MaxValue) / 4);
        var diskEndBytes = disk.HeadroomBytes + diskOverdraftBytes;
        var quotaEndBytes = options.QuotaBytes is null ? long.MaxValue : quota.HeadroomBytes + quotaOverdraftBytes;
        _fullOverdraftBytes = Math.Min(
            quotaEndBytes < diskEndBytes ? overdraftBytes / DiskBytesPerEntryByte : diskOverdraftBytes,
            quotaOverdraftBytes);
        _maxOverdrawnBytes = raft.AppendedBytes + Math.Min(diskEndBytes, quotaEndBytes);
        _maxDrainingBytes = Math.Min(usage.AvailableBytes, reserveBytes) / 2 / DiskBytesPerEntryByte;

        var diskLimitBytes = usedBytes + Math.Clamp(spareBytes, 0, long.MaxValue - usedBytes);
        _status = new QuotaStatus(usedBytes, Math.Min(diskLimitBytes, options.QuotaBytes ?? long.MaxValue));
    }

    private string? DescribeQuorumShortage()
    {
        if (Followers.GetQuorumBytes() > 0)
        {
            return null;
        }

        var full = raft.Followers
            .Where(follower => follower.Peer.Role.IsVoting && QuorumHeadroom.IsFull(follower))
            .Select(follower => follower.Peer.Id);
        return string.Join(", ", full) is { Length: > 0 } names
            ? $"Too few followers have space for more data: {names} reached the quota or the end of the disk. "
                + $"{Remedy} Delete data, or add space."
            : null;
    }

    /// <param name="HeadroomBytes">The size of the entries that still fit below the limit.</param>
    private readonly record struct Limit(long HeadroomBytes, long MarginBytes)
    {
        public bool IsWithin(int margins) => HeadroomBytes <= margins * MarginBytes;
    }
}
