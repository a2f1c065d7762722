using KvStore.Node.Runtime;

namespace KvStore.Node.Execution;

/// <summary>
/// Measures for how long each client's write waits for each <see cref="WaitReason"/>. Used only on the replication
/// loop. A write that does not wait costs no reading of the clock.
/// </summary>
/// <remarks>
/// Some reasons stop the whole queue, whose commands the loop has not seen yet. Those waits are remembered, and a
/// command is charged its part of them when it has left the queue.
/// </remarks>
internal sealed class WriteWaits(TimeProvider time)
{
    private const int MaxQueueWaits = 8;

    private readonly List<(WaitReason Reason, long StartedAt, long EndedAt)> _queueWaits = []; // Oldest first.
    private (WaitReason Reason, long StartedAt) _queueWait;

    /// <summary>Receives each wait that has ended: its write, its reason, its duration and its end.</summary>
    public Action<PendingCommand, WaitReason, TimeSpan, long>? OnEnded { get; set; }

    /// <summary>Records what stops the whole queue from now on, if anything does.</summary>
    public void SetQueueWait(WaitReason reason)
    {
        if (reason == _queueWait.Reason)
        {
            return;
        }

        var now = time.GetTimestamp();
        if (_queueWait.Reason != WaitReason.None)
        {
            _queueWaits.RemoveRange(0, _queueWaits.Count / MaxQueueWaits);
            _queueWaits.Add((_queueWait.Reason, _queueWait.StartedAt, now));
        }

        _queueWait = (reason, now);
    }

    /// <summary>Records that a command's wait is over, and it is queued again.</summary>
    public void OnReleased(PendingCommand command) => command.ReleasedAt = time.GetTimestamp();

    /// <summary>Records what a dequeued command waits for from now on, which ends any other wait of it.</summary>
    public void Set(PendingCommand command, WaitReason reason)
    {
        var (previous, startedAt) = command.Wait;
        var queuedAt = previous == WaitReason.None ? command.ArrivedAt : command.ReleasedAt;
        command.ReleasedAt = 0;
        if (reason != previous)
        {
            var now = time.GetTimestamp();
            Report(command, previous, startedAt, queuedAt == 0 ? now : queuedAt);
            command.Wait = (reason, now);
        }
        else if (reason != WaitReason.None)
        {
            return; // It was released in vain, and the same wait goes on.
        }

        if (queuedAt != 0)
        {
            SetQueueWait(WaitReason.None); // The queue has moved.
            for (var i = _queueWaits.Count - 1; i >= 0 && _queueWaits[i].EndedAt > queuedAt; i--)
            {
                var wait = _queueWaits[i];
                Report(command, wait.Reason, Math.Max(wait.StartedAt, queuedAt), wait.EndedAt);
            }
        }
    }

    private void Report(PendingCommand command, WaitReason reason, long startedAt, long endedAt)
    {
        if (reason != WaitReason.None && command is { HasClient: true, IsReadOnly: false })
        {
            OnEnded?.Invoke(command, reason, time.GetElapsedTime(startedAt, endedAt), endedAt);
        }
    }
}
