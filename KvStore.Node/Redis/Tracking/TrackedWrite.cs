namespace KvStore.Node.Redis;

/// <summary>A write of a client that has tracking on. The write's log entry refers to it.</summary>
/// <param name="Number">The result of <see cref="InvalidationQueue.BeginWrite"/>.</param>
/// <param name="IsNoLoop">Whether the write causes no invalidations for its own client.</param>
internal sealed record TrackedWrite(TrackingClient Client, long Number, bool IsNoLoop);
