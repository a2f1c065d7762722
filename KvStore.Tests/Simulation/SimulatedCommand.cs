using KvStore.Node.Replication;
using KvStore.Storage;
using KvStore.Storage.Transactions;
using KvStore.Storage.Types;

namespace KvStore.Tests.Simulation;

/// <summary>What a command does with one key.</summary>
internal enum KeyOperation
{
    Put,
    PutIfExists,
    PutIfAbsent,
    Increment,
    Delete,
    Push,
    Pop,
    SetField,
}

/// <summary>
/// A client's write: it does something with some keys at once, and remembers what it read and what it changed.
/// </summary>
/// <param name="Id">Tells it from all others; the same at each attempt.</param>
/// <param name="Operations">What it does, each with another key.</param>
/// <param name="TtlMs">How long what it writes lives; 0 for ever.</param>
/// <param name="IsIdempotent">Whether the client may send it again.</param>
/// <param name="MustCommit">Whether less than a committed write is no success for it.</param>
/// <param name="IsExpensive">Whether it takes so long to decide that the loop does not do it.</param>
internal sealed record SimulatedCommand(
    ulong Id,
    IReadOnlyList<(string Key, KeyOperation Act)> Operations,
    long TtlMs = 0,
    bool IsIdempotent = false,
    bool MustCommit = false,
    bool IsExpensive = false)
{
    /// <summary>What it read when it was decided last, by key; null before that.</summary>
    public Dictionary<string, ReadResult>? Reads { get; private set; }

    /// <summary>When it was decided, in the cluster's time.</summary>
    public long ExecutedAtMs { get; private set; }

    /// <summary>What is to stand in the log, by key; null for a deletion.</summary>
    public Dictionary<string, string?> Changes { get; private set; } = [];

    public PendingCommand ToPendingCommand(LogPosition after = default) => new(
        Encoding.UTF8.GetBytes(Operations[0].Key), arrivedAt: 1)
    {
        Execute = Decide,
        SessionPosition = after,
        IdempotencyKey = IsIdempotent ? $"{Id}" : null,
        Fingerprint = Id,
        RequiresCommit = MustCommit,
    };

    private void Decide(Transaction transaction)
    {
        Reads = [];
        Changes = [];
        ExecutedAtMs = transaction.NowMs;
        transaction.Steps += IsExpensive ? CommandQueue.MaxShortSteps + 1 : 0;
        foreach (var (key, act) in Operations)
        {
            var bytes = Encoding.UTF8.GetBytes(key);
            if (act != KeyOperation.Put)
            {
                Reads[key] = transaction.Read(bytes);
            }

            var before = Reads.GetValueOrDefault(key).Value is { } value ? Encoding.UTF8.GetString(value.Span) : null;
            if (act == KeyOperation.Delete && transaction.Delete(bytes))
            {
                Changes[key] = null;
            }
            else if (act == KeyOperation.Put || act == KeyOperation.Increment
                || (act == KeyOperation.PutIfExists && before is not null)
                || (act == KeyOperation.PutIfAbsent && before is null))
            {
                _ = int.TryParse(before, NumberStyles.None, CultureInfo.InvariantCulture, out var number);
                Changes[key] = act == KeyOperation.Increment ? $"{number + 1}" : $"w{Id}";
                transaction.Put(bytes, Encoding.UTF8.GetBytes(Changes[key]!), EndsAtMs(transaction));
            }
            else if (act >= KeyOperation.Push && ChangeElements(transaction, bytes, act))
            {
                Changes[key] = transaction.Read(bytes).Value is { } head ? Encoding.UTF8.GetString(head.Span) : null;
            }
        }

        if (Id % 3 == 0)
        {
            transaction.PackWrites(minRows: 1); // As if it had changed many rows.
        }
    }

    private long EndsAtMs(Transaction transaction) => TtlMs > 0 ? transaction.NowMs + TtlMs : 0;

    // Of a list or a hash; not when the key holds something else.
    private bool ChangeElements(Transaction transaction, byte[] key, KeyOperation act)
    {
        var kind = act == KeyOperation.SetField ? DataType.Hash : DataType.List;
        var found = transaction.Read(key);
        if (found.Value is null ? act == KeyOperation.Pop : found.Type != kind)
        {
            return false;
        }

        if (act == KeyOperation.SetField)
        {
            var hash = StoredCollection.FindOrCreate(transaction, key, kind);
            hash.Put(BitConverter.GetBytes(Id % 5), BitConverter.GetBytes(Id));
            hash.Flush();
        }
        else
        {
            var list = RedisList.FindOrCreate(transaction, key);
            if (act == KeyOperation.Push)
            {
                list.Push(BitConverter.GetBytes(Id), isLeft: Id % 2 == 0);
            }
            else
            {
                list.Trim(from: (long)(Id % 2), list.Count - 1);
            }

            list.Flush();
        }

        if (TtlMs > 0 && act != KeyOperation.Pop)
        {
            transaction.SetExpiry(key, transaction.Read(key), EndsAtMs(transaction));
        }

        return true;
    }
}
