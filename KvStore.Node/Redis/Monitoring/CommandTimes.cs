namespace KvStore.Node.Redis;

/// <summary>Where the time went for which a client has waited. The time that it was blocked does not count.</summary>
/// <param name="Running">In the command's handler, over all its runs.</param>
/// <param name="Waiting">Behind other commands, for a thread or for space.</param>
/// <param name="Replicating">From its place in the log until the quorum had it, or had confirmed its result.</param>
internal readonly record struct CommandTimes(
    TimeSpan Running, TimeSpan Waiting = default, TimeSpan Replicating = default)
{
    public TimeSpan Total => Running + Waiting + Replicating;
}
