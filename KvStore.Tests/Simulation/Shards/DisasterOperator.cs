using System.Text.RegularExpressions;
using KvStore.Client;
using KvStore.Node.Configuration;
using KvStore.Storage;

namespace KvStore.Tests.Simulation;

/// <summary>
/// Moves slots, adds shards, loses them, restores one or all, and lets old ones return. To get the cluster going again,
/// it only follows the advice in the shards' errors.
/// </summary>
/// <param name="shards">Receives every incarnation.</param>
internal sealed class DisasterOperator(
    World world, int nodeCount, List<SimulatedShard> shards, ShardNetwork network, DisasterOracle oracle)
{
    private static readonly string[] Names = ["shard1", "shard2", "shard3"];

    private readonly List<Backup> _backups = [];
    private readonly HashSet<string> _awaited = []; // The names whose replacements are being prepared.
    private readonly bool _isConverted = world.OneIn(3); // The SHARDS of shard1 then names no other shard.
    private int _remainingDisasters = world.Pick(1, 2, 3, 6);
    private Opening _opening = world.OneIn(3) ? world.Pick(Opening.LostSource, Opening.AbandonedShard) : Opening.None;

    // Sequences that chance alone would need thousands of seeds for. The random disasters follow them.
    private enum Opening
    {
        None,
        LostSource,
        AbandonedShard,
        Running,
    }

    /// <summary>The shards that the operator has not given up.</summary>
    public List<SimulatedShard> Current => shards.FindAll(shard => shard.RetiredAt is null);

    private List<string> ListedNames => [.. Current.Select(shard => shard.Name).Union(_awaited).Order()];

    public void CreateCluster()
    {
        var names = Names[..(_isConverted ? 1 : _opening == Opening.AbandonedShard ? 2 : world.Pick(2, 2, 3))];
        Array.ForEach(names, name => Create(ReadOptions(name, names, _isConverted ? "0-16383" : ""), backup: null));
    }

    public void Start()
    {
        Current.ForEach(BackUp);
        Repeat(maxGapMs: 4_000, () => Current.ForEach(BackUp));
        Repeat(maxGapMs: 4_000, () => network.MoveOrCancel(Pick(Current).World, world.Pick<string>(Names)));
        Repeat(maxGapMs: 20_000, () => Pick(Current).World.PickMachine().Restart());
        Repeat(maxGapMs: 25_000, AddShard);
        Repeat(maxGapMs: 40_000, () => CauseDisaster(Pick(Current)));
        Repeat(maxGapMs: 40_000, LetOneReturn);
        FollowAdvice();
        world.Time.Schedule(SimulationPlan.FaultPhaseDuration * 2 / 3, () =>
        {
            // It is too late for the opening to end within the fault phase.
            if (_opening is not (Opening.None or Opening.Running))
            {
                _opening = Opening.None;
                CauseDisaster(Pick(Current));
            }
        });
    }

    /// <summary>Starts every shard that has been given up, with the addresses of the current ones.</summary>
    public void StartAllRetired()
    {
        foreach (var shard in shards.Except(Current))
        {
            CorrectAddresses(shard);
            shard.Start();
        }
    }

    private static ShardOptions ReadOptions(string name, IEnumerable<string> names, string slots = "")
    {
        var list = string.Join(',', names.Union([name]).Select(other => $"{other}={other}:1 http://{other} {slots}"));
        var variables = new Dictionary<string, string> { ["SHARD"] = name, ["SHARDS"] = list };
        return ShardOptions.Read(new SettingsReader(variables.GetValueOrDefault))!;
    }

    private T Pick<T>(List<T> items) => items[world.Random.Next(items.Count)];

    private SimulatedShard? Find(string name) => Current.Find(shard => shard.Name == name);

    private void Repeat(int maxGapMs, Action action) => world.Time.Schedule(world.PickDuration(maxGapMs), () =>
    {
        if (!world.AreFaultsOver)
        {
            action();
            Repeat(maxGapMs, action);
        }
    });

    private SimulatedShard Create(ShardOptions options, Backup? backup)
    {
        var nodes = new World(world.Random.Next(), world.IsTracing, nodeCount, sibling: world)
        {
            Shard = $"{options.Name}#{shards.Count + 1}",
            CacheBytes = 12_000,
            MaxSyncMs = world.Pick(1, 1, 50),
        };
        nodes.Options = nodes.Options with { WriteQuorum = null };
        var shard = new SimulatedShard(nodes, options) { HasSurvivors = Current.Exists(other => other.IsConfirmed) };
        world.Trace($"{shard} starts with {backup?.ToString() ?? "no data"}");
        if (backup is not null)
        {
            shard.Restore(backup.Snapshot);
        }

        foreach (var other in Current)
        {
            world.Time.Schedule(world.PickDuration(world.Pick(1, 1, 8_000)), () => CorrectAddresses(other));
        }

        shards.Add(shard);
        shard.Addresses[shard.Name] = shard;
        CorrectAddresses(shard);
        oracle.Observe(shard);
        nodes.Oracle.Committed += (_, before, after) => OnCommitted(shard, before.Catalog.Slots, after.Catalog.Slots);
        shard.Start();
        return shard;
    }

    private void CorrectAddresses(SimulatedShard shard) =>
        Current.FindAll(other => other.Name != shard.Name).ForEach(other => shard.Addresses[other.Name] = other);

    // Handovers and recoveries are short, so chance alone would seldom put a backup or a disaster into one.
    private void OnCommitted(SimulatedShard shard, SlotMap? before, SlotMap? after)
    {
        if (ReferenceEquals(before, after) || _backups is [] || world.AreFaultsOver)
        {
            return;
        }

        world.Time.Schedule(world.PickDuration(maxMs: 30), () => BackUp(shard));
        TryStartOpening(shard, after!);
        if (world.OneIn(after?.Move is { IsHandover: true } ? 5 : 40))
        {
            world.Time.Schedule(world.PickDuration(maxMs: 30), () => CauseDisaster(Pick(Current)));
        }
    }

    private void TryStartOpening(SimulatedShard shard, SlotMap map)
    {
        if (_opening == Opening.LostSource && map.Move is { Phase: MovePhase.HandedOver })
        {
            _awaited.Add(shard.Name);
            Run(TimeSpan.Zero, () => Retire(shard), () => Replace(shard.Name));
        }
        else if (_opening == Opening.AbandonedShard && map.OwnIncarnation?.Incarnation > 0 && map.HasSlots(shard.Name))
        {
            Run(TimeSpan.FromSeconds(1), () => RestoreAll(_backups[0]), () => RestoreAll(_backups[^1]));
        }

        // The pause outlasts every answer of the lost shards.
        void Run(TimeSpan delay, Action first, Action second)
        {
            _opening = Opening.Running;
            world.Time.Schedule(delay, first);
            world.Time.Schedule(TimeSpan.FromSeconds(14), () =>
            {
                _opening = Opening.None;
                second();
            });
        }
    }

    private void BackUp(SimulatedShard shard)
    {
        if (shard.RetiredAt is null && shard.TryBackUp() is { } snapshot)
        {
            _backups.Add(new Backup(shard, world.Time.Now, snapshot));
        }
    }

    private void AddShard()
    {
        var name = Names.Except(ListedNames).FirstOrDefault();
        if (name is not null && _opening != Opening.Running && Current.TrueForAll(shard => shard.IsConfirmed))
        {
            Create(ReadOptions(name, ListedNames), backup: null);
        }
    }

    private void LetOneReturn()
    {
        if (_opening != Opening.Running && shards.Except(Current).ToList() is [_, ..] retired)
        {
            var shard = Pick(retired);
            world.Trace($"{shard} returns");
            world.Count("old shard returns");
            shard.Start();
            world.Time.Schedule(world.PickDuration(maxMs: 10_000), () => CorrectAddresses(shard));
            world.Time.Schedule(world.PickDuration(maxMs: 20_000), shard.Stop);
        }
    }

    private void Retire(SimulatedShard shard)
    {
        world.Trace($"{shard} is lost");
        shard.RetiredAt = world.Time.Now;
        shard.Stop();
    }

    private void CauseDisaster(SimulatedShard victim)
    {
        if (world.AreFaultsOver || _opening != Opening.None || _remainingDisasters-- <= 0)
        {
            return;
        }

        if (world.OneIn(3) || !Current.Exists(shard => shard != victim && shard.IsConfirmed))
        {
            RestoreAll(world.OneIn(2) ? _backups[^1] : Pick(_backups));
            return;
        }

        Retire(victim);
        if (world.OneIn(4))
        {
            world.Count("shard lost");
            return;
        }

        _awaited.Add(victim.Name);
        world.Time.Schedule(world.PickDuration(world.Pick(1, 3_000, 25_000)), () => Replace(victim.Name));
    }

    private void Replace(string name)
    {
        if (!_awaited.Remove(name))
        {
            return;
        }

        var backups = _backups.FindAll(backup => backup.Shard.Name == name);
        var backup = backups is [] || world.OneIn(2) ? null : world.OneIn(2) ? backups[^1] : Pick(backups);
        world.Count(backup is null ? "shard replaced empty" : "shard restored");
        Create(ReadOptions(name, _isConverted && name == Names[0] ? [] : ListedNames), backup);
    }

    private void RestoreAll(Backup point)
    {
        world.Count("all shards restored");
        var chosen = Names.Select(name => FindBackup(name, point.Time + world.PickDuration(world.Pick(1, 2_000))))
            .OfType<Backup>()
            .Where(backup => !(backup.Shard.RetiredAt < point.Time) || world.OneIn(2))
            .ToList();
        Current.ForEach(Retire);
        _awaited.Clear();
        var names = chosen.ConvertAll(backup => backup.Shard.Name);
        var restored = chosen.ConvertAll(backup => Create(ReadOptions(backup.Shard.Name, names), backup));
        foreach (var (backup, shard) in chosen.Zip(restored))
        {
            shard.IsAbandoned = restored.Count > 1 && restored.Zip(chosen).All(other => other.First == shard
                || (other.Second.Time > backup.Shard.RetiredAt
                    && other.First.StoredMap!.FindMember(shard.Name) is null));
        }

        Backup? FindBackup(string name, TimeSpan time) =>
            _backups.FindLast(backup => backup.Shard.Name == name && backup.Time <= time);
    }

    private void FollowAdvice()
    {
        var shard = Pick(Current);
        var problem = network.FindProcess(shard.World.Leader)?.Problem ?? "";
        var missing = Regex.Match(problem, @"(\w+) has no address|waits for (\w+)|(\w+) is in SHARDS|names no other");
        if (missing.Success && !shard.Options.Shards.Select(address => address.Name).Order().SequenceEqual(ListedNames))
        {
            shard.Options = ReadOptions(shard.Name, ListedNames);
            shard.Stop();
            shard.Start();
        }
        else if (Regex.Match(problem, @"^(?:The data of )?(\w+) (is no member|and that of)") is { Success: true } wrong)
        {
            StartEmpty(Find(wrong.Groups[1].Value));
        }
        else if (problem.Contains("restore all of them", StringComparison.Ordinal))
        {
            RestoreAll(_backups[^1]);
        }
        else if (problem.Contains("run kvstore shard add", StringComparison.Ordinal))
        {
            var entry = shard.Options.Find(shard.Name)!.Entry;
            network.RunOnLeader(
                Current.Find(member => member.IsConfirmed)?.World,
                process => process.Mover.Members.AddAsync(shard.Name, entry, default));
        }
        else if (_awaited.Count == 0)
        {
            var advice = Regex.Match(problem, @"(?:neither|none|keys), run kvstore shard recover (\w+)( --remove)?");
            var name = advice.Groups[1].Value;
            Recover(advice.Groups[2].Success ? null : Find(name), removed: advice.Groups[2].Success ? [name] : []);
        }

        world.Time.Schedule(world.PickDuration(maxMs: 2_000), FollowAdvice);
    }

    private void StartEmpty(SimulatedShard? shard)
    {
        if (shard is { IsConfirmed: false } && Current.Exists(other => other != shard && other.StoredMap is not null))
        {
            Retire(shard);
            Create(ReadOptions(shard.Name, ListedNames), backup: null);
        }
    }

    // This does what kvstore shard recover does, for one replacement or for the shards that have none.
    private void Recover(SimulatedShard? named, string[] removed)
    {
        var maps = Current.Select(shard => shard.StoredMap?.AsStoredBy(shard.World.ClusterId))
            .OfType<SlotMap>()
            .ToList();
        var members = maps.MaxBy(map => (map.IsConfirmed, !map.IsCopy, map.Generations.Count))?.MemberNames ?? [];
        var lost = maps.SelectMany(map => map.Shards).Except(ListedNames).Union(removed.Except(members)).ToList();
        maps.RemoveAll(map => !members.Contains(map.Self) && map.Self != named?.Name);
        var unaware = LostSlots.FindUnaware(maps, name => Find(name)!.Options.Shards.Select(address => address.Name));
        if (maps is [] || (named is null && lost is []) || unaware is not null)
        {
            return;
        }

        var plan = LostSlots.Divide(maps, lost, named is null ? maps.ConvertAll(map => map.Self) : [named.Name]);
        foreach (var shard in Current)
        {
            var slots = plan.GetValueOrDefault(shard.Name);
            shard.AcceptedSlots.UnionWith(DisasterOracle.Keys.Keys.Where(slot => slots?.Contains(slot) == true));
            network.RunOnLeader(shard.World, async process =>
            {
                foreach (var name in lost)
                {
                    await process.Mover.Members.DeclareLostAsync(name);
                }

                if (shard == named || slots?.Count > 0)
                {
                    shard.World.Trace($"The operator accepts the loss of [{slots}], and of [{string.Join(' ', lost)}]");
                    await process.Mover.Members.AcceptLossAsync(slots!);
                }
            });
        }
    }

    private sealed record Backup(SimulatedShard Shard, TimeSpan Time, SnapshotChunk Snapshot)
    {
        public override string ToString() => $"the backup of {Shard} at {Time.TotalSeconds:0.00} s";
    }
}
