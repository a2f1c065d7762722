using KvStore.Node.Store;

namespace KvStore.Node.Loop;

/// <summary>
/// The state on its way to another node. Another thread reads the parts, one after another, so that no write waits for them. Of the loop alone.
/// </summary>
/// <param name="runElsewhere">Does its first action on another thread, and then its second on the loop.</param>
/// <param name="send">Takes a part that has its rows.</param>
internal sealed class SnapshotSender(SnapshotReader reader, Action<Action, Action> runElsewhere, Action<InstallSnapshot> send) : IDisposable
{
    private readonly Queue<InstallSnapshot> _parts = new(); // The first is being read.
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

    /// <summary>Sends nothing more, and lets go of the state as soon as no thread reads it.</summary>
    public void Dispose()
    {
        if (!_isOver && _parts.Count == 0)
        {
            reader.Dispose();
        }

        _isOver = true;
    }

    private void Read(InstallSnapshot part) => runElsewhere(() => part.Payload = reader.Read(), SendOldest);

    private void SendOldest()
    {
        var part = _parts.Dequeue();
        if (!_isOver)
        {
            _isOver = part.IsLast = ((SnapshotPart)part.Payload!).IsLast;
            send(part);
        }

        if (_isOver)
        {
            reader.Dispose();
        }
        else if (_parts.TryPeek(out var next))
        {
            Read(next);
        }
    }
}
