using KvStore.Storage;

namespace KvStore.Node.Replication;

/// <summary>
/// The state on its way to another node. Another thread reads the parts, one after another, so that no write waits for
/// them. Of the loop alone.
/// </summary>
/// <param name="runElsewhere">Does its first action on another thread, and then its second on the loop.</param>
/// <param name="send">Takes a part that has its rows.</param>
internal sealed class SnapshotSender(
    SnapshotReader reader, Action<Action, Action> runElsewhere, Action<InstallSnapshot> send) : IDisposable
{
    private readonly Queue<InstallSnapshot> _parts = new(); // The first is being read.
    private readonly Lock _reading = new();
    private bool _isOver;

    /// <summary>Sends the next part, if there is one: the core does not know how many there are.</summary>
    public void Send(InstallSnapshot part)
    {
        if (_isOver)
        {
            return;
        }

        _parts.Enqueue(part);
        if (_parts.Count == 1)
        {
            Read(part);
        }
    }

    /// <summary>Sends nothing more, and lets go of the state. It waits for a part that is being read.</summary>
    public void Dispose()
    {
        lock (_reading)
        {
            if (!_isOver)
            {
                _isOver = true;
                reader.Dispose();
            }
        }
    }

    private void Read(InstallSnapshot part) => runElsewhere(
        () =>
        {
            lock (_reading)
            {
                part.Payload = _isOver ? null : reader.ReadChunk();
            }
        },
        SendOldest);

    private void SendOldest()
    {
        if (_isOver)
        {
            return;
        }

        var part = _parts.Dequeue();
        part.IsLast = ((SnapshotChunk)part.Payload!).IsLast;
        send(part);
        if (part.IsLast)
        {
            Dispose();
        }
        else if (_parts.TryPeek(out var next))
        {
            Read(next);
        }
    }
}
