using KvStore.Node.Runtime;
using KvStore.Search;
using KvStore.Storage;

namespace KvStore.Node.Execution;

/// <summary>
/// On the leader, submits the steps that add existing keys to a new search index. The progress is in the log, so the
/// next leader goes on where this one has stopped.
/// </summary>
internal sealed class IndexBuildDriver(KeySource logTail, CommandQueue commands, ClusterTime clock)
{
    private PendingCommand? _step;

    /// <summary>Submits the next step, if any. It reads the disk, and must not run concurrently.</summary>
    /// <returns>Whether the next call should follow soon.</returns>
    public bool Advance(bool isLeader)
    {
        if (_step is { IsPublished: false })
        {
            return true;
        }

        // A step that was refused, as above the quota, is not repeated at once.
        var wasRefused = _step?.Result is WriteResult.Rejected;
        _step = null;
        try
        {
            if (isLeader && !wasRefused && IndexBuild.FindStep(logTail, clock.NowMs) is { } step)
            {
                _step = new PendingCommand(key: default, arrivedAt: 0) { Execute = step, IsExpensive = true };
                commands.Submit(_step);
            }
        }
        catch (CorruptionException)
        {
            // The store has reported the damage, so another node takes over the leadership and the build.
        }

        return _step is not null;
    }
}
