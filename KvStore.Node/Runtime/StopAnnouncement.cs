namespace KvStore.Node.Runtime;

/// <summary>
/// Whether a deployment tool waits to stop this node. The other nodes then count it as gone, unless all are being
/// stopped. It expires, because the tool can be interrupted. Thread-safe.
/// </summary>
internal sealed class StopAnnouncement(TimeProvider time)
{
    private static readonly TimeSpan Lifetime = TimeSpan.FromSeconds(30);

    private long _announcedAt;

    public bool IsActive => Volatile.Read(ref _announcedAt) is not 0 and var at && time.GetElapsedTime(at) < Lifetime;

    public void Renew() => Volatile.Write(ref _announcedAt, time.GetTimestamp());

    public void Withdraw() => Volatile.Write(ref _announcedAt, 0);
}
