using KvStore.Node.Replication;
using KvStore.Storage;
using KvStore.Storage.Transactions;
using KvStore.Storage.Types;

namespace KvStore.Tests.Simulation;

/// <summary>What a command does with one key.</summary>
internal enum Act
{
    Put,
    PutIfThere,
    PutIfAbsent,
    Increment,
    Delete,
    Push,
    Pop,
    SetField,
}

/// <summary>A client's write: it does something with some keys at once, and remembers what it read and what it changed.</summary>
/// <param name="Id">Tells it from all others; the same at each attempt.</param>
/// <param name="Acts">What it does, each with another key.</param>
/// <param name="LifeMs">How long what it writes lives; 0 for ever.</param>
/// <param name="IsIdempotent">Whether the client may send it again.</param>
/// <param name="MustCommit">Whether less than a committed write is no success for it.</param>
/// <param name="IsLong">Whether it takes so long to decide that the loop does not do it.</param>
internal sealed record Command(
    ulong Id, IReadOnlyList<(string Key, Act Act)> Acts, long LifeMs = 0, bool IsIdempotent = false, bool MustCommit = false,
    bool IsLong = false)
{
    /// <summary>What it read when it was decided last, by key; null before that.</summary>
    public Dictionary<string, ReadResult>? Reads { get; private set; }

    /// <summary>When it was decided, in the cluster's time.</summary>
    public long DecidedAtMs { get; private set; }

    /// <summary>What is to stand in the log, by key; null for a deletion.</summary>
    public Dictionary<string, string?> Changes { get; private set; } = [];

    public PendingCommand ToPending(LogPosition after = default) => new(Encoding.UTF8.GetBytes(Acts[0].Key), arrivedAt: 1)
    {
        Decide = Decide,
        After = after,
        IdempotencyKey = IsIdempotent ? $"{Id}" : null,
        Fingerprint = Id,
        MustCommit = MustCommit,
    };

    private void Decide(Transaction transaction)
    {
        (Reads, Changes, DecidedAtMs) = ([], [], transaction.NowMs);
        transaction.Steps += IsLong ? CommandQueue.StepsMax + 1 : 0;
        foreach (var (key, act) in Acts)
        {
            var bytes = Encoding.UTF8.GetBytes(key);
            if (act != Act.Put)
            {
                Reads[key] = transaction.Read(bytes);
            }

            var before = Reads.GetValueOrDefault(key).Value is { } value ? Encoding.UTF8.GetString(value.Span) : null;
            if (act == Act.Delete && transaction.Delete(bytes))
            {
                Changes[key] = null;
            }
            else if (act == Act.Put || act == Act.Increment
                || (act == Act.PutIfThere && before is not null) || (act == Act.PutIfAbsent && before is null))
            {
                _ = int.TryParse(before, NumberStyles.None, CultureInfo.InvariantCulture, out var number);
                Changes[key] = act == Act.Increment ? $"{number + 1}" : $"w{Id}";
                transaction.Put(bytes, Encoding.UTF8.GetBytes(Changes[key]!), EndsAtMs(transaction));
            }
            else if (act >= Act.Push && ChangeElements(transaction, bytes, act))
            {
                Changes[key] = transaction.Read(bytes).Value is { } head ? Encoding.UTF8.GetString(head.Span) : null;
            }
        }

        if (Id % 3 == 0)
        {
            transaction.Pack(rowsMin: 1); // As if it had changed many rows.
        }
    }

    private long EndsAtMs(Transaction transaction) => LifeMs > 0 ? transaction.NowMs + LifeMs : 0;

    // Of a list or a hash; not when the key holds something else.
    private bool ChangeElements(Transaction transaction, byte[] key, Act act)
    {
        var kind = act == Act.SetField ? ValueKind.Hash : ValueKind.List;
        var found = transaction.Read(key);
        if (found.Value is null ? act == Act.Pop : found.Kind != kind)
        {
            return false;
        }

        if (act == Act.SetField)
        {
            var hash = Collection.FindOrMake(transaction, key, kind);
            hash.Put(BitConverter.GetBytes(Id % 5), BitConverter.GetBytes(Id));
            hash.Save();
        }
        else
        {
            var list = ListValue.FindOrMake(transaction, key);
            if (act == Act.Push)
            {
                list.Push(BitConverter.GetBytes(Id), isLeft: Id % 2 == 0);
            }
            else
            {
                list.Keep(from: (long)(Id % 2), list.Count - 1);
            }

            list.Save();
        }

        if (LifeMs > 0 && act != Act.Pop)
        {
            transaction.PutEnd(key, transaction.Read(key), EndsAtMs(transaction));
        }

        return true;
    }
}
