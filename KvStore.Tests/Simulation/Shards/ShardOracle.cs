using Google.Protobuf;
using KvStore.Storage;

namespace KvStore.Tests.Simulation;

/// <summary>Checks Single Owner against the committed entries of all shards.</summary>
internal sealed class ShardOracle
{
    // How far a clock can move between two samples.
    private const long SamplingErrorMs = 500;

    private static readonly int[] Slots =
        [.. SimulatedClusterClients.Tags.Select(tag => HashSlot.Of(KeyName.ToBytes(tag)))];

    private readonly List<World> _shards;
    private readonly Dictionary<int, World> _owners = [];
    private readonly Dictionary<int, Handover> _handovers = [];
    private readonly long _maxClockSkewMs;

    // How far the cluster time of each shard has been ahead of the simulated time, while the shard had a move.
    private readonly Dictionary<(World Shard, string MoveId), (long MinMs, long MaxMs)> _clockOffsets = [];
    private readonly HashSet<(World Shard, long OffsetMs)> _unixOffsets = [];

    public ShardOracle(List<World> shards, long maxClockSkewMs)
    {
        _maxClockSkewMs = maxClockSkewMs;
        _shards = shards;
        shards.ForEach(shard => shard.Oracle.Committed += (entry, before, after) => Check(shard, entry, before, after));
    }

    /// <summary>Returns null if all moves have ended, and every slot has an owner.</summary>
    public string? FindUnfinished() =>
        _shards.Select(shard => shard.Oracle.CommittedState.Catalog.Slots?.Move)
            .OfType<SlotMove>().FirstOrDefault()?.ToString()
        ?? (_owners.Count < Slots.Length ? "a slot has no owner" : null);

    /// <summary>Samples the clocks of a shard's leaders, which bound the time shift of its move.</summary>
    public void SampleClocks(World shard, SlotMove? move)
    {
        foreach (var leader in shard.Machines.Where(machine => machine.IsLeader && move is not null))
        {
            var offsetMs = leader.Replica!.NowMs - (long)shard.Time.Now.TotalMilliseconds;
            _unixOffsets.Add((shard, leader.Replica.Clock.Steps.OffsetMs));
            var (minMs, maxMs) = _clockOffsets.GetValueOrDefault((shard, move!.Id), (offsetMs, offsetMs));
            _clockOffsets[(shard, move.Id)] = (Math.Min(minMs, offsetMs), Math.Max(maxMs, offsetMs));
        }
    }

    private static bool Serves(ExpectedState state, int slot) =>
        state.Catalog.Slots is { IsCopy: false } map && map.Owns(slot);

    // A collection has another ID on each shard.
    private static string Describe(ExpectedState state, int slot, long shiftMs = 0)
    {
        var keys =
            from pair in state.StoredKeys
            let name = state.Resolve(pair.Key)
            where name is not null && HashSlot.OfStored(KeyName.ToBytes(pair.Key)) == slot
            let expiresAtMs = pair.Value.ExpiresAtMs == 0 ? 0 : pair.Value.ExpiresAtMs - shiftMs
            select $"{name}={DescribeValue(pair.Value)} until {expiresAtMs}";
        return string.Join(", ", keys.Order(StringComparer.Ordinal));

        string DescribeValue(ExpectedWrite write)
        {
            if (write.Type == DataType.String)
            {
                return KeyName.ToText(write.Value!.Value.Span);
            }

            var metadata = CollectionMetadata.Parser.ParseFrom(write.Value!.Value.Span);
            var elements = string.Concat(state.GetElements(metadata.Id.Span));
            metadata.Id = ByteString.Empty;
            return $"{write.Type} {metadata.ToByteString().ToBase64()} {elements}";
        }
    }

    private void Check(World shard, Entry entry, ExpectedState before, ExpectedState after)
    {
        // The entries of a move touch only the keys of other shards, and all other entries only the shard's own.
        var written = entry.GetKeyRows().Where(row => before.Catalog.Resolve(row.Key) is not null)
            .Select(row => HashSlot.OfStored(row.Key.Span))
            .Concat(entry is { DeletesAll: true, SlotChange: not SlotChange.None } ? Slots : []);
        if (written.Any(slot => Serves(before, slot) != (entry.SlotChange == SlotChange.None)))
        {
            shard.Oracle.Fail($"Single Owner: {shard.Shard} must not write the keys of {entry}.");
        }

        foreach (var (slot, handover) in _handovers.Where(pair => pair.Value.Source == shard))
        {
            if (entry.IsWrite && Describe(after, slot) != handover.Keys)
            {
                shard.Oracle.Fail($"Single Owner: {shard.Shard} deletes slot {slot} before another shard owns it.");
            }
        }

        if (after.Catalog != before.Catalog && after.Catalog.Slots is not null)
        {
            SampleClocks(shard, after.Catalog.Slots.Move);
            Array.ForEach(Slots, slot => CheckOwner(shard, entry, after, slot, before.Catalog.Slots?.Move));
        }
    }

    // A measured shift is too high by the delay of a response. Shards that may nearly agree on the Unix
    // time keep it instead.
    private void CheckTimeShift(World source, World target, SlotMove move)
    {
        var sourceOffset = _clockOffsets[(source, move.Id)];
        var targetOffset = _clockOffsets[(target, move.Id)];
        var delayMs = (long)ShardNetwork.RequestTimeout.TotalMilliseconds;
        var keepsUnixTimes = _unixOffsets.Any(
            unix => unix.Shard == source && _unixOffsets.Contains((target, unix.OffsetMs - move.TimeShiftMs)));
        var toleranceMs = SamplingErrorMs + (keepsUnixTimes ? _maxClockSkewMs + delayMs : 0);
        var minMs = targetOffset.MinMs - sourceOffset.MaxMs - toleranceMs;
        var maxMs = targetOffset.MaxMs - sourceOffset.MinMs + Math.Max(toleranceMs, SamplingErrorMs + delayMs);
        if (move.TimeShiftMs < minMs || move.TimeShiftMs > maxMs)
        {
            target.Oracle.Fail(
                $"Expiration Accuracy: times are shifted by {move.TimeShiftMs} ms, and not by {minMs} to {maxMs} ms.");
        }
    }

    private void CheckOwner(World shard, Entry entry, ExpectedState state, int slot, SlotMove? move)
    {
        var owner = _owners.GetValueOrDefault(slot);
        if (!Serves(state, slot))
        {
            if (owner == shard)
            {
                _owners.Remove(slot);
                _handovers[slot] = new Handover(shard, Describe(state, slot), entry);
            }

            if (state.Catalog.Slots is { HasForeignKeys: false } && Describe(state, slot) is not "" and var keys)
            {
                shard.Oracle.Fail($"Single Owner: {shard.Shard} is left with {keys}.");
            }

            return;
        }

        if (owner is not null && owner != shard)
        {
            shard.Oracle.Fail($"Single Owner: both {owner.Shard} and {shard.Shard} own slot {slot}.");
        }

        _owners[slot] = shard;
        if (!_handovers.Remove(slot, out var handover))
        {
            return;
        }

        CheckTimeShift(handover.Source, shard, move!);
        var shiftMs = move!.TimeShiftMs;
        shard.Count(shard.AreFaultsOver ? "slot moved after the faults" : "slot moved");
        shard.Count(shiftMs == 0 ? "expiry times kept" : "expiry times shifted");
        if (Describe(state, slot, shiftMs) != handover.Keys)
        {
            shard.Oracle.Fail(
                $"Single Owner: {shard.Shard} has got {Describe(state, slot, shiftMs)} instead of {handover.Keys}.");
        }

        // The next leader of the source can be behind its predecessor (Rule 15).
        var timeMs = entry.TimeMs - shiftMs;
        if (timeMs < handover.Entry.TimeMs && handover.Source.Leader?.Replica!.Raft.Term == handover.Entry.Term)
        {
            shard.Oracle.Fail(
                $"Expiration Accuracy: slot {slot} goes back by {handover.Entry.TimeMs - timeMs} ms.");
        }
    }

    private sealed record Handover(World Source, string Keys, Entry Entry);
}
