using KvStore.Commands;
using KvStore.Node.Execution;
using KvStore.Node.Redis;
using KvStore.Node.Replication;
using KvStore.Resp;
using KvStore.Storage;

namespace KvStore.Tests.Simulation;

/// <summary>
/// Clients that go to any node that takes itself for a key's leader. Some repeat each increment under an idempotency
/// key until it succeeds, some read the counters, also on followers, and one changes collections.
/// </summary>
internal sealed class SimulatedClusterClients(List<World> shards)
{
    /// <summary>One hash tag in each quarter of the slots.</summary>
    public static readonly string[] Tags = ["{b}", "{c}", "{d}", "{a}"];

    private readonly World _world = shards[0];
    private readonly Counter[] _counters = Array.ConvertAll(Tags, tag => new Counter($"{tag}counter"));
    private ulong _lastId = 1UL << 40; // The eviction operator has its own.

    public void Start()
    {
        var maxThinkTimeMs = _world.Pick(150, 600);
        Repeat(Increment, 2 * maxThinkTimeMs);
        Repeat(() => Read(allowsFollower: false), maxThinkTimeMs);
        Repeat(ChangeCollection, maxThinkTimeMs);
        if (_world.Workloads.Contains(Workload.FollowerReads))
        {
            Repeat(() => Read(allowsFollower: true), maxThinkTimeMs);
        }
    }

    /// <summary>Returns null if every increment has been acknowledged.</summary>
    public string? FindUnfinished() =>
        Array.Find(_counters, counter => counter.Acknowledged < counter.Started) is { } counter
            ? $"{counter} is stuck"
            : null;

    /// <summary>Checks that every increment has counted once.</summary>
    public void CheckCounters()
    {
        foreach (var counter in _counters)
        {
            var states = shards.Select(shard => shard.Oracle.CommittedState);
            if (states.Max(state => Parse(state.Find(counter.Key).Value)) is var value && value != counter.Started)
            {
                _world.Oracle.Fail($"Exactly Once: {counter} is {value}.");
            }
        }
    }

    private static long Parse(ReadOnlyMemory<byte>? value) => value is { } text ? Arguments.ParseInteger(text.Span) : 0;

    private static void Execute(Transaction txn, string command)
    {
        var request = Arguments.Create([.. command.Split(' ').Select(KeyName.ToBytes)]);
        ((DataCommand)BuiltInCommands.Table.Find(request[0].Span)!).Handler(txn, request);
    }

    private void Repeat(Action action, int maxThinkTimeMs)
    {
        if (!_world.IsStopping)
        {
            action();
            _world.Time.Schedule(_world.PickDuration(maxThinkTimeMs), () => Repeat(action, maxThinkTimeMs));
        }
    }

    // The visible map is what a node routes by. Sometimes the request is not routed, like a script's undeclared key.
    private Machine? FindNode(string key, bool allowsFollower = false)
    {
        var slot = HashSlot.Of(KeyName.ToBytes(key));
        var nodes = shards.SelectMany(shard => shard.Machines)
            .Where(machine => (allowsFollower ? machine.IsRunning : machine.IsLeader)
                && machine.Store!.State.Visible.Catalog.Slots is { IsCopy: false } map
                && (map.Owns(slot) || _world.OneIn(10)))
            .ToList();
        return nodes is [] ? null : nodes[_world.Random.Next(nodes.Count)];
    }

    private void Increment()
    {
        var counter = _world.Pick<Counter>(_counters);
        if (counter.Started - counter.Acknowledged >= 3)
        {
            return;
        }

        var id = ++_lastId;
        var isAcknowledged = false;
        counter.Started++;
        Send();

        void Send()
        {
            if (isAcknowledged)
            {
                return;
            }

            var command = new PendingCommand(KeyName.ToBytes(counter.Key), arrivedAt: 1)
            {
                Execute = txn => Execute(txn, $"incr {counter.Key}"),
                IdempotencyKey = $"{id}",
                Fingerprint = id,
                RequiresCommit = true,
            };
            FindNode(counter.Key)?.Propose(command, OnResult);
            _world.Time.Schedule(TimeSpan.FromSeconds(2), Send);
        }

        // Some responses are lost, so that the retry can reach the next owner.
        void OnResult(WriteResult result)
        {
            // A retry keeps the write quorum of its entry, which a node that stays down can put out of reach.
            var isCommitted = result is WriteResult.Success or WriteResult.Unknown { IsCommitted: true };
            if (isCommitted && !isAcknowledged && (_world.IsStopping || !_world.OneIn(4)))
            {
                isAcknowledged = true;
                counter.Acknowledged++;
            }
        }
    }

    private void Read(bool allowsFollower)
    {
        var counter = _world.Pick<Counter>(_counters);
        var key = KeyName.ToBytes(counter.Key);
        var least = Math.Max(counter.Acknowledged, counter.Seen);
        long? read = null;
        if (FindNode(counter.Key, allowsFollower) is not { } machine)
        {
            return;
        }

        var usesLease = !_world.OneIn(4);
        machine.Read(
            txn => read = txn.Owns(key) ? Parse(txn.Read(key).Value) : null,
            usesLease ? ReadConsistency.Lease : ReadConsistency.Linearizable,
            Check,
            usesIndex: allowsFollower && usesLease);

        void Check(long? leaderTerm)
        {
            if (leaderTerm is null || read is not { } value)
            {
                return;
            }

            _world.Count("counter read");
            counter.Seen = Math.Max(counter.Seen, value);
            if (value < least || value > counter.Started)
            {
                _world.Oracle.Fail($"Linearizability: {counter} was read as {value}, after it had been {least}.");
            }
        }
    }

    private void ChangeCollection()
    {
        var tag = _world.Pick<string>(Tags);
        var key = $"{tag}{_world.Random.Next(2)}";
        var database = _world.Random.Next(2);
        var id = ++_lastId;
        var member = $"{id % 7}".PadRight(_world.MemberBytes, 'x');
        var command = _world.Pick(
            $"rpush {key} {id} {member}",
            $"rpush {key} {id}",
            $"zadd {key} {id} {member} 1 {member}2",
            $"ltrim {key} 2 -1",
            $"zpopmin {key}",
            $"rename {key} {tag}{_world.Random.Next(2)}",
            $"move {key} {1 - database}",
            $"pexpire {key} {_world.Random.Next(1, 3_000)}",
            $"persist {key}",
            _world.OneIn(3) ? $"set {key} {id} px 2000" : $"del {key}");
        var isFlush = database == 1 && _world.OneIn(40);
        FindNode(key)?.Propose(
            new PendingCommand(KeyName.ToBytes(key), arrivedAt: 1) { Execute = Run, Fingerprint = id }, _ => { });

        void Run(Transaction txn)
        {
            txn.Select(database);
            if (isFlush)
            {
                txn.ClearDatabase();
            }
            else
            {
                Execute(txn, command);
            }
        }
    }

    private sealed record Counter(string Key)
    {
        public long Started { get; set; }

        public long Acknowledged { get; set; }

        public long Seen { get; set; }
    }
}
