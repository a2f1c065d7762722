using System.IO.Hashing;

namespace KvStore.Proxy;

/// <summary>
/// The bytes that a client has received since the last checkpoint, of a reply that was too large to hold back. After a
/// failover the next leader sends that reply from its start. If it repeats these bytes, the client just gets the rest.
/// </summary>
internal sealed class PartialReply
{
    private readonly XxHash128 _delivered = new();
    private readonly XxHash128 _repeated = new();
    private long _deliveredBytes;
    private long _remainingBytes;

    /// <summary>Whether the current leader has yet to repeat some of what the client has.</summary>
    public bool IsRepeating => _remainingBytes > 0;

    /// <summary>Whether the current leader has sent something else, so that the reply cannot be completed.</summary>
    public bool HasDiverged { get; private set; }

    /// <summary>Whether a further leader would start at the same place, because no request has been answered.</summary>
    public bool CanRestart { get; set; } = true;

    /// <summary>Expects the bytes again from their start.</summary>
    public void Restart()
    {
        _repeated.Reset();
        _remainingBytes = _deliveredBytes;
    }

    /// <summary>Takes the leader's next bytes, and returns those that the client lacks.</summary>
    public ReadOnlySpan<byte> Take(ReadOnlySpan<byte> data)
    {
        var repeated = data[..(int)Math.Min(data.Length, _remainingBytes)];
        if (!repeated.IsEmpty)
        {
            _repeated.Append(repeated);
            _remainingBytes -= repeated.Length;
            HasDiverged = !IsRepeating && _repeated.GetCurrentHashAsUInt128() != _delivered.GetCurrentHashAsUInt128();
        }

        var added = HasDiverged ? [] : data[repeated.Length..];
        _delivered.Append(added);
        _deliveredBytes += added.Length;
        return added;
    }
}
