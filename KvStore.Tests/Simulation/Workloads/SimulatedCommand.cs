using KvStore.Node.Execution;
using KvStore.Node.Http;
using KvStore.Node.Replication;
using KvStore.Storage;

namespace KvStore.Tests.Simulation;

/// <summary>An atomic write to one or more keys, which records its reads and changes for the oracle.</summary>
/// <param name="Id">Unique per write, and the same for all retries of that write.</param>
/// <param name="Operations">The operations, each on a different <see cref="KeyName"/>.</param>
/// <param name="TtlMs">The TTL of the written keys; 0 for none.</param>
/// <param name="IsIdempotent">Whether the write has an idempotency key, so that the client may retry it.</param>
/// <param name="RequiresCommit">Whether only a committed write counts as a success.</param>
/// <param name="IsExpensive">Whether the command is too expensive to execute on the replication loop.</param>
/// <param name="MemberBytes">The length of the members of sorted sets.</param>
internal sealed record SimulatedCommand(
    ulong Id,
    IReadOnlyList<(string Key, KeyOperation Operation)> Operations,
    long TtlMs = 0,
    bool IsIdempotent = false,
    bool RequiresCommit = false,
    bool IsExpensive = false,
    int MemberBytes = 1)
{
    private const int MemberCount = 32;
    private const int MembersPerChange = 3;

    /// <summary>What the last execution read, by key; null before the first execution.</summary>
    public Dictionary<string, ReadResult>? Reads { get; private set; }

    /// <summary>What the last execution read from collections before it changed them.</summary>
    public List<ElementRead> ElementReads { get; private set; } = [];

    /// <summary>The cluster time of the last execution.</summary>
    public long ExecutedAtMs { get; private set; }

    /// <summary>What <c>TIME</c> returned to the last execution, or 0 if it did not ask.</summary>
    public long ClockUs { get; private set; }

    /// <summary>The expiry that the last execution found in the future and replaced, or 0 if there is none.</summary>
    public LockExpiry RenewedExpiry { get; private set; }

    /// <summary>What the last execution wrote, by key. A null value is a deletion.</summary>
    public Dictionary<string, string?> Changes { get; private set; } = [];

    /// <summary>The keys that the command may read or write.</summary>
    public IEnumerable<string> Keys => Operations is [(var source, KeyOperation.Move)]
        ? [source, GetMoveTarget(source)]
        : Operations.Select(operation => operation.Key);

    public bool DeletesAll => Operations is [(_, KeyOperation.DeleteAll)];

    /// <summary>Whether the quota may refuse the command.</summary>
    public bool AddsData => Operations.Any(operation => IsAddition(operation.Operation));

    /// <summary>Creates the same write without the recorded results.</summary>
    public SimulatedCommand CreateRetry() => this with { Reads = null };

    /// <summary>Creates the command to submit. Every third one of a pipeline uses up its connection's turn.</summary>
    public PendingCommand ToPendingCommand(
        LogPosition sessionToken = default, CommandPipeline? pipeline = null, RelayedExecution? relayed = null)
    {
        var endsTurn = pipeline is not null && Id % 3 == 0;
        PendingCommand pending = null!;
        return pending = new(Encoding.UTF8.GetBytes(Operations[0].Key), arrivedAt: 1)
        {
            Execute = txn =>
            {
                txn.Budget.Steps += endsTurn ? (long)PipelineTurns.Turn.TotalMicroseconds : 0;
                Execute(txn);
                relayed?.OnExecuted(pending);
            },
            IsReadOnly = Operations is [(_, KeyOperation.Get)],
            Pipeline = pipeline,
            Relayed = relayed,
            SessionPosition = sessionToken,
            IdempotencyKey = IsIdempotent ? $"{Id}" : null,
            Fingerprint = Id,
            RequiresCommit = RequiresCommit,
            AllowsLeaseRead = RequiresCommit, // Like a Redis command.
        };
    }

    private static bool IsAddition(KeyOperation operation) => operation
        is KeyOperation.Put or KeyOperation.PutIfExists or KeyOperation.PutIfAbsent or KeyOperation.Increment
        or KeyOperation.Push or KeyOperation.SetField or KeyOperation.ChangeScores
        or KeyOperation.RenewKey or KeyOperation.RenewField;

    private static string GetMoveTarget(string source)
    {
        var key = KeyName.Parse(source);
        return KeyName.Create(key with { Database = KeyName.GetNextDatabase(key.Database) });
    }

    private static string? GetText(ReadResult read) =>
        read.Value is { } value ? Encoding.UTF8.GetString(value.Span) : null;

    private void Execute(Transaction txn)
    {
        Reads = [];
        ElementReads = [];
        Changes = [];
        ExecutedAtMs = txn.NowMs;
        ClockUs = Id % 5 == 0 ? txn.Clock.ReadUs() : 0;
        RenewedExpiry = default;
        if (IsExpensive)
        {
            txn.Budget.Steps += ExecutionPolicy.MaxSharedThreadSteps + 1;
        }

        foreach (var (key, operation) in Operations)
        {
            ExecuteOperation(txn, key, operation);
        }
    }

    private void ExecuteOperation(Transaction txn, string key, KeyOperation operation)
    {
        var keyBytes = KeyName.Select(txn, key);
        txn.Growth.IsAddingData = IsAddition(operation);
        string? current = null;
        if (operation is not
            (KeyOperation.Put or KeyOperation.DeleteAll or KeyOperation.SwapDatabase or KeyOperation.FlushDatabase))
        {
            var read = txn.Read(keyBytes);
            Reads![key] = Precondition.WithVersion(txn, read);
            current = GetText(read);
            if (Id % 4 == 0 && ElementRead.Execute(txn, read, choice: (ushort)Id / 4) is { } elements)
            {
                ElementReads.Add(elements);
            }
        }

        switch (operation)
        {
            case KeyOperation.Put:
            case KeyOperation.PutIfExists when current is not null:
            case KeyOperation.PutIfAbsent when current is null:
                Put($"w{Id}");
                break;
            case KeyOperation.RenewKey:
                OnRenewed(txn, txn.Read(keyBytes).ExpiresAtMs);
                Put($"w{Id}");
                break;
            case KeyOperation.RenewField:
                RenewField(txn, RedisHash.FindOrCreate(txn, keyBytes));
                Changes[key] = GetText(txn.Read(keyBytes));
                break;
            case KeyOperation.Increment:
                _ = int.TryParse(current, NumberStyles.None, CultureInfo.InvariantCulture, out var number);
                Put($"{number + 1}");
                break;
            case KeyOperation.Delete:
                if (txn.Delete(keyBytes))
                {
                    Changes[key] = null;
                }

                break;
            case KeyOperation.DeleteAll:
                txn.DeleteAll();
                break;
            case KeyOperation.SwapDatabase:
                txn.SwapDatabases(txn.Database, KeyName.GetNextDatabase(txn.Database));
                break;
            case KeyOperation.FlushDatabase:
                txn.ClearDatabase();
                break;
            case KeyOperation.Move when current is not null:
                Move(txn, key, txn.Read(keyBytes));
                break;
            case KeyOperation.Push or KeyOperation.Pop or KeyOperation.SetField or KeyOperation.ChangeScores:
                if (TryChangeCollection(txn, keyBytes, operation))
                {
                    Changes[key] = GetText(txn.Read(keyBytes)); // The collection's metadata.
                }

                break;
        }

        void Put(string value)
        {
            Changes[key] = value;
            txn.Put(keyBytes, Encoding.UTF8.GetBytes(value), GetExpiresAtMs(txn));
        }
    }

    private void OnRenewed(Transaction txn, long oldExpiryMs) =>
        RenewedExpiry = new LockExpiry(txn.Namespace, oldExpiryMs == GetExpiresAtMs(txn) ? 0 : oldExpiryMs);

    private void RenewField(Transaction txn, RedisHash hash)
    {
        OnRenewed(txn, hash.FindField(SimulatedLockClient.Field)?.ExpiresAtMs ?? 0);
        hash.Put("lasting"u8.ToArray(), BitConverter.GetBytes(Id));
        hash.Put(SimulatedLockClient.Field, BitConverter.GetBytes(Id), GetExpiresAtMs(txn));
        txn.SaveCollections();
    }

    private void Move(Transaction txn, string source, ReadResult value)
    {
        var target = GetMoveTarget(source);
        var key = KeyName.Select(txn, target);
        Reads![target] = Precondition.WithVersion(txn, txn.Read(key));
        if (Reads[target].Value is null)
        {
            txn.Growth.HasMovedKey = true;
            txn.PutExisting(key, value);
            txn.DeleteRow(KeyName.Select(txn, source));
            Changes[target] = GetText(value);
            Changes[source] = null;
        }
    }

    // Returns false if the key has another type, or if there is no list to pop from.
    private bool TryChangeCollection(Transaction txn, byte[] key, KeyOperation operation)
    {
        var existing = txn.Read(key);
        var createsDocument = existing.Value is null && Id % 2 == 0 && txn.Source.Format >= FormatVersions.Json;
        var type = operation switch
        {
            KeyOperation.SetField when createsDocument || existing.Type == DataType.Json => DataType.Json,
            KeyOperation.SetField => DataType.Hash,
            KeyOperation.ChangeScores => DataType.SortedSet,
            _ => DataType.List,
        };
        if (existing.Value is null ? operation == KeyOperation.Pop : existing.Type != type)
        {
            return false;
        }

        if (type == DataType.Json)
        {
            SetMember(RedisJson.Find(txn, key) ?? RedisJson.Create(txn, key, JsonText.Parse("{}"u8)));
        }
        else if (operation == KeyOperation.SetField)
        {
            RedisHash.FindOrCreate(txn, key).Put(BitConverter.GetBytes(Id % 5), BitConverter.GetBytes(Id));
        }
        else if (operation == KeyOperation.ChangeScores)
        {
            ChangeScores(RedisSortedSet.FindOrCreate(txn, key));
        }
        else
        {
            var list = RedisList.FindOrCreate(txn, key);
            if (operation == KeyOperation.Push)
            {
                list.Push(BitConverter.GetBytes(Id), isLeft: Id % 2 == 0);
            }
            else
            {
                list.Trim((long)(Id % 2), list.Count - 1);
            }
        }

        txn.SaveCollections();
        if (TtlMs > 0 && operation != KeyOperation.Pop)
        {
            txn.SetExpiry(key, txn.Read(key), GetExpiresAtMs(txn));
        }

        return true;
    }

    // A few values are so long that the document needs parts.
    private void SetMember(RedisJson document)
    {
        var name = JsonText.Quote([(byte)('a' + (Id % 5))]);
        var padding = new string(' ', Id % 11 == 0 ? JsonParts.MaxBytes : 0);
        document.Root.Find(name.Span)?.Remove();
        document.Root.Add(name, JsonText.Quote(Encoding.UTF8.GetBytes($"{Id}{padding}")));
        document.Save(eventName: null);
    }

    private void ChangeScores(RedisSortedSet set)
    {
        var first = (int)(Id % MemberCount);
        for (var i = 0; i < MembersPerChange; i++)
        {
            var member = new byte[MemberBytes];
            member[0] = (byte)((first + (11 * i)) % MemberCount);
            var score = set.GetScore(member);
            set.Put(member, (score ?? 0) + 1 + (Id % 7), score);
        }
    }

    private long GetExpiresAtMs(Transaction txn) => TtlMs > 0 ? txn.NowMs + TtlMs : 0;
}
