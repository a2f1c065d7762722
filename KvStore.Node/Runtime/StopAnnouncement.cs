namespace KvStore.Node.Runtime;

/// <summary>
/// Whether a deployment tool waits to stop this node. Without it, the last nodes of a cluster that is being shut down
/// would each wait for the other. It expires, because the tool can be interrupted. Thread-safe.
/// </summary>
internal sealed class StopAnnouncement(TimeProvider time)
{
    private static readonly TimeSpan Lifetime = TimeSpan.FromSeconds(30);

    private long _announcedAt;

    public bool IsActive => Volatile.Read(ref _announcedAt) is not 0 and var at && time.GetElapsedTime(at) < Lifetime;

    public void Renew() => Volatile.Write(ref _announcedAt, time.GetTimestamp());
}
