using KvStore.Node.Execution;

namespace KvStore.Node.Replication;

/// <summary>
/// Limits what a bulk load adds to one iteration of the loop, so that another client's write does not wait behind all
/// that the load has queued. The rest waits for the next iteration, not for the followers. Used only on the loop.
/// </summary>
/// <param name="shareBytes">
/// The size of the entries after which one connection has had its share, as have all bulk writes together.
/// </param>
internal sealed class BulkWritePacer(CommandScheduler scheduler, int shareBytes)
{
    private const int BulkWriteDivisor = 8; // A request of this fraction of the share is a bulk write.

    private readonly Queue<PendingCommand> _postponed = new();
    private readonly Dictionary<CommandPipeline, long> _bytesByPipeline = [];
    private long _bulkBytes;
    private bool _isActive;

    /// <summary>The number of commands that wait for the next iteration.</summary>
    public int PostponedCount => _postponed.Count;

    /// <summary>Resumes the postponed commands, and renews the shares.</summary>
    /// <param name="isBulkLoad">Whether to limit this iteration.</param>
    public void BeginIteration(bool isBulkLoad)
    {
        while (_postponed.TryDequeue(out var command))
        {
            scheduler.Resume(command);
        }

        _bytesByPipeline.Clear();
        (_bulkBytes, _isActive) = (0, isBulkLoad);
    }

    /// <summary>Sets a dequeued command aside, with the later ones of its connection, if its share is used up.</summary>
    public bool TryPostpone(PendingCommand command)
    {
        // Other commands can wait for a long run, and a blocked command has a claim to the value that has woken it.
        if (!_isActive || command is { Mode: { IsOnDedicatedThread: true } or { IsPinned: true } }
            || command.BlockingKeys is not null)
        {
            return false;
        }

        var pipelineBytes = command.Pipeline is { } pipeline ? _bytesByPipeline.GetValueOrDefault(pipeline) : 0;
        if (Math.Max(pipelineBytes, IsBulkWrite(command) ? _bulkBytes : 0) < shareBytes)
        {
            return false;
        }

        CommandScheduler.Suspend(command);
        _postponed.Enqueue(command);
        return true;
    }

    /// <summary>Counts a command's entry toward the shares.</summary>
    public void OnAppended(PendingCommand command, int entryBytes)
    {
        if (!_isActive)
        {
            return;
        }

        _bulkBytes += IsBulkWrite(command) ? entryBytes : 0;
        if (command.Pipeline is { } pipeline)
        {
            _bytesByPipeline[pipeline] = _bytesByPipeline.GetValueOrDefault(pipeline) + entryBytes;
        }
    }

    private bool IsBulkWrite(PendingCommand command) => command.RequestBytes > shareBytes / BulkWriteDivisor;
}
