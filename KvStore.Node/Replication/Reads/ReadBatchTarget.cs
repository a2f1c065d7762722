namespace KvStore.Node.Replication;

/// <summary>What the next request for a read index waits for: a number of clients, or a time.</summary>
/// <remarks>
/// A request costs the two nodes as much as ten reads, and many busy clients drift into small groups that take turns.
/// So, as in <see cref="Execution.GroupCommit"/>, a request waits briefly for the clients that have just been answered.
/// Clients that read on their own schedule do not return at once. Because the target is only three quarters, their
/// requests settle at one in three round trips.
/// </remarks>
internal readonly record struct ReadBatchTarget(int ClientCount, TimeSpan Deadline)
{
    private const int MinClientCount = 8; // Fewer never wait, because they would save little.

    private static readonly TimeSpan MaxDelayPerClient = TimeSpan.FromMicroseconds(100);
    private static readonly TimeSpan MaxDelay = TimeSpan.FromMilliseconds(4);

    /// <summary>Returns the target that follows a response; the default, which is always met, for no wait.</summary>
    /// <param name="clientCount">The clients that the response serves, and those that wait for the next.</param>
    public static ReadBatchTarget After(int clientCount, TimeSpan now) => clientCount < MinClientCount
        ? default
        : new(clientCount * 3 / 4, now + new TimeSpan(Math.Min(clientCount * MaxDelayPerClient.Ticks, MaxDelay.Ticks)));
}
