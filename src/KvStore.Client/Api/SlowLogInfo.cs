namespace KvStore.Client;

/// <summary>The response to <c>GET /admin/slowlog</c>: the slow commands that one node knows of.</summary>
/// <param name="Commands">Its own, and those that other nodes have served for a proxy, newest first.</param>
public sealed record SlowLogInfo(IReadOnlyList<SlowCommand> Commands);

/// <summary>A command for which a Redis client has waited longer than <c>slowlog-log-slower-than</c>.</summary>
/// <param name="Node">The node that has served it.</param>
/// <param name="Id">Counts that node's entries since it started.</param>
/// <param name="Time">When the command ended, in UTC.</param>
/// <param name="RunningUs">The microseconds of the command's own work.</param>
/// <param name="WaitingUs">Those behind other commands, or for a thread or for space.</param>
/// <param name="ReplicatingUs">Those from its place in the log until the quorum had it.</param>
/// <param name="Arguments">The command's name and its shortened arguments, with escapes for what is not text.</param>
/// <param name="ClientAddress">The client's IP address and port.</param>
/// <param name="ClientName">Its name from <c>CLIENT SETNAME</c>, or empty.</param>
public sealed record SlowCommand(
    string Node,
    long Id,
    DateTime Time,
    long RunningUs,
    long WaitingUs,
    long ReplicatingUs,
    IReadOnlyList<string> Arguments,
    string ClientAddress,
    string ClientName)
{
    /// <summary>The microseconds for which the client has waited.</summary>
    public long TotalUs => RunningUs + WaitingUs + ReplicatingUs;
}
