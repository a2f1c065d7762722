namespace KvStore.Storage;

/// <summary>
/// Says which shard a store is, and which shard owns each <see cref="HashSlot"/>. It is a part of the
/// <see cref="DatabaseCatalog"/>, so a transaction that has checked a key against it fails validation if it changes.
/// </summary>
/// <remarks>A shard is the authority on its own slots. What the map says of the others is only a hint.</remarks>
/// <param name="Id">A random ID, which all shards of a cluster have in common.</param>
/// <param name="Self">The name of the shard that stores this map.</param>
/// <param name="Ranges">In the order of their slots. <see cref="FindError"/> must find nothing in them.</param>
public sealed record SlotMap(string Id, string Self, IReadOnlyList<SlotRange> Ranges)
{
    /// <summary>The shards that belong to the cluster or have been removed, in the order of their names.</summary>
    public IReadOnlyList<ShardMember> Members { get; init; } = [];

    /// <summary>The one move in which this shard takes part; null if there is none.</summary>
    public SlotMove? Move { get; init; }

    /// <summary>Why the last move from this shard was canceled; empty if it was not.</summary>
    public string CancelReason { get; init; } = "";

    /// <summary>
    /// The ID of the replication group that has <i>confirmed</i> this map against those of all other shards. A restore
    /// gives the group another ID, so a map that may be out of date never counts as confirmed.
    /// </summary>
    public string ConfirmedBy { get; init; } = "";

    /// <summary>Whether this is a new store's copy of another shard's map, and so only a hint.</summary>
    public bool IsCopy { get; init; }

    /// <summary>The ID of the replication group that has yet to confirm this map; empty once it has.</summary>
    public string PendingFor { get; init; } = "";

    /// <summary>An ID for each restore of all shards that has led to this map, the earliest first.</summary>
    public IReadOnlyList<string> Generations { get; init; } = [];

    /// <summary>Whether this shard has learned of its successor. It then keeps its keys, but owns no slot.</summary>
    public bool IsReplaced { get; init; }

    /// <summary>
    /// The slots that the operator lets this shard serve empty, if no shard has their keys. An empty set only lets it
    /// replace its predecessor. Null if the operator has accepted nothing, or once the shard has acted on it.
    /// </summary>
    public SlotSet? AcceptedLoss { get; init; }

    /// <summary>The cluster time at which the operator has last accepted a loss, in milliseconds.</summary>
    public long AcceptedAtMs { get; init; }

    /// <summary>Whether the map is confirmed. Call <see cref="ShardIdentity.AsStoredBy"/> on a stored one.</summary>
    public bool IsConfirmed => ConfirmedBy != "";

    /// <summary>The ID of the replication group whose map this is.</summary>
    public string ClusterId => IsConfirmed ? ConfirmedBy : PendingFor;

    /// <summary>This shard's record among the members; null unless it names this replication group.</summary>
    public ShardMember? OwnIncarnation =>
        FindMember(Self) is { ClusterId: not "" } member && member.ClusterId == ClusterId ? member : null;

    /// <summary>Whether this is a shard of a new cluster, whose slots have never had keys.</summary>
    public bool HasInitialSlots => IsCopy && OwnIncarnation is { Incarnation: 0, Version: 1 };

    /// <summary>The names of the members that have not been removed, in order.</summary>
    public IEnumerable<string> MemberNames => Members.Where(member => !member.IsRemoved).Select(member => member.Name);

    /// <summary>The <see cref="MemberNames"/>, and those of other shards whose slots have no known owner yet.</summary>
    public IEnumerable<string> Shards => MemberNames.Union(Ranges.Select(range => range.Shard));

    /// <summary>Whether the store may have keys that it does not own, which no client may see.</summary>
    public bool HasForeignKeys => IsReplaced || Move is { Phase: not MovePhase.Exporting };

    /// <summary>Decodes the result of <see cref="ToBytes"/>.</summary>
    /// <exception cref="FormatException">The bytes are no valid map.</exception>
    public static SlotMap Parse(ReadOnlySpan<byte> bytes)
    {
        try
        {
            var map = Decode(StoredSlotMap.Parser.ParseFrom(bytes));
            return FindError(map.Ranges) is { } error ? throw new FormatException($"In the slot map, {error}.") : map;
        }
        catch (InvalidProtocolBufferException e)
        {
            throw new FormatException("The slot map cannot be decoded.", e);
        }
    }

    /// <summary>Describes the first slots that have no owner or two; null if each slot has one.</summary>
    /// <param name="ranges">In the order of their first slots.</param>
    public static string? FindError(IEnumerable<SlotRange> ranges)
    {
        var previous = new SlotRange(-1, -1, Shard: "");
        foreach (var range in ranges.Append(new SlotRange(HashSlot.Count, HashSlot.Count, Shard: "")))
        {
            if (range.First > previous.Last + 1)
            {
                return $"no shard has {range with { First = previous.Last + 1, Last = range.First - 1 }}";
            }

            if (range.First <= previous.Last || range.Last < range.First)
            {
                var shared = range with { Last = Math.Min(range.Last, previous.Last) };
                return $"both {previous.Shard} and {range.Shard} have {shared}";
            }

            previous = range;
        }

        return null;
    }

    /// <summary>Returns the range that has a slot, in O(log ranges).</summary>
    public SlotRange Find(int slot)
    {
        var (low, high) = (0, Ranges.Count - 1);
        while (low < high)
        {
            var middle = (low + high) / 2;
            if (Ranges[middle].Last < slot)
            {
                low = middle + 1;
            }
            else
            {
                high = middle;
            }
        }

        return Ranges[low];
    }

    /// <summary>Returns the name of the shard that owns a slot.</summary>
    public string GetOwner(int slot) => Find(slot).Shard;

    /// <summary>Returns whether a slot is this shard's.</summary>
    public bool Owns(int slot) => !IsReplaced && GetOwner(slot) == Self;

    /// <summary>Returns a shard's ranges. Neighbors are joined, and then have the higher epoch.</summary>
    public List<SlotRange> GetRanges(string shard)
    {
        var joined = new List<SlotRange>();
        foreach (var range in Ranges.Where(range => range.Shard == shard))
        {
            if (joined is [.., var last] && last.Last + 1 == range.First)
            {
                joined[^1] = last with { Last = range.Last, Epoch = Math.Max(last.Epoch, range.Epoch) };
            }
            else
            {
                joined.Add(range);
            }
        }

        return joined;
    }

    /// <summary>Returns whether a shard owns any slot.</summary>
    public bool HasSlots(string shard) => Ranges.Any(range => range.Shard == shard);

    /// <summary>Returns a map in which each slot has the shard and epoch of the range that a function picks.</summary>
    /// <param name="parts">The function is called only at the bounds of these and of the map's ranges.</param>
    public SlotMap Assign(IEnumerable<SlotRange> parts, Func<int, SlotRange> getOwner)
    {
        var ranges = new List<SlotRange>();
        var current = getOwner(0) with { First = 0 };
        foreach (var slot in SlotRange.GetBounds(Ranges.Concat(parts)))
        {
            var next = getOwner(slot);
            if (next.Epoch != current.Epoch || next.Shard != current.Shard)
            {
                ranges.Add(current with { Last = slot - 1 });
                current = next with { First = slot };
            }
        }

        return this with { Ranges = [.. ranges, current with { Last = HashSlot.Count - 1 }] };
    }

    /// <summary>Returns a map in which the target of a move owns its slots.</summary>
    public SlotMap Assign(SlotMove move)
    {
        var target = new SlotRange(0, 0, move.Target, move.Epoch);
        return Assign(move.Slots.Ranges, slot => move.Slots.Contains(slot) ? target : Find(slot));
    }

    /// <summary>Returns a map with the later record of each member.</summary>
    public SlotMap WithMembers(params IEnumerable<ShardMember> members) => this with
    {
        Members =
        [
            .. Members.Concat(members)
                .GroupBy(member => member.Name, (_, all) => all.Max(ShardMember.Order)!)
                .OrderBy(member => member.Name, StringComparer.Ordinal),
        ],
    };

    /// <summary>Returns a map with what another shard of its generation knows better: its own slots.</summary>
    /// <remarks>
    /// It never changes which slots this shard owns. Nor does it change the epochs of those that it imports, because
    /// they tell how recent the copy is.
    /// </remarks>
    public SlotMap WithHintsOf(SlotMap other)
    {
        var hasNews = other.Self != Self && other.Ranges.Except(Ranges).Any(range => range.Shard == other.Self);
        var parts = other.Ranges.Concat(Move?.Slots.Ranges ?? []);
        return hasNews ? Assign(parts, slot => IsNews(slot) ? other.Find(slot) : Find(slot)) : this;

        bool IsNews(int slot) => other.Owns(slot)
            && !Owns(slot)
            && other.Find(slot).Epoch > Find(slot).Epoch
            && !(Move is { IsImport: true } && Move.Slots.Contains(slot));
    }

    /// <summary>Returns whether another shard owns one of this shard's slots, in a later epoch.</summary>
    public bool IsOutdatedBy(SlotMap other) => other.Self != Self && Ranges.Any(own => own.Shard == Self
        && other.Ranges.Any(their =>
            their.Shard == other.Self
            && their.Epoch > own.Epoch
            && their.First <= own.Last
            && own.First <= their.Last));

    /// <summary>Returns the record of a shard; null if it has never been a member.</summary>
    public ShardMember? FindMember(string name) => Members.FirstOrDefault(member => member.Name == name);

    /// <summary>Encodes the map for another shard.</summary>
    public ByteString ToBytes() => Encode().ToByteString();

    /// <inheritdoc/>
    public bool Equals(SlotMap? other) => ReferenceEquals(this, other) || Encode().Equals(other?.Encode());

    /// <inheritdoc/>
    public override int GetHashCode() => HashCode.Combine(Id, Self);

    internal static SlotMap Decode(StoredSlotMap stored) => new(
        stored.Id,
        stored.Self,
        [.. stored.Ranges.Select(range => new SlotRange(range.First, range.Last, range.Shard, range.Epoch))])
    {
        Members =
        [
            .. stored.Members.Select(m => new ShardMember(m.Name, m.Address, m.Version, m.IsRemoved)
            {
                Incarnation = m.Incarnation,
                ClusterId = m.ClusterId,
            }),
        ],
        Move = stored.Move is null ? null : SlotMove.Decode(stored.Move),
        CancelReason = stored.CancelReason,
        ConfirmedBy = stored.ConfirmedBy,
        IsCopy = stored.IsCopy,
        PendingFor = stored.PendingFor,
        Generations = [.. stored.Generations],
        IsReplaced = stored.IsReplaced,
        AcceptedLoss = stored.AcceptedLoss is { } loss ? SlotSet.Parse(loss.Slots) : null,
        AcceptedAtMs = stored.AcceptedLoss?.TimeMs ?? 0,
    };

    internal StoredSlotMap Encode() => new()
    {
        Id = Id,
        Self = Self,
        Ranges =
        {
            Ranges.Select(range => new StoredSlotRange
            {
                First = range.First,
                Last = range.Last,
                Shard = range.Shard,
                Epoch = range.Epoch,
            }),
        },
        Members =
        {
            Members.Select(member => new StoredShardMember
            {
                Name = member.Name,
                Address = member.Address,
                Version = member.Version,
                IsRemoved = member.IsRemoved,
                Incarnation = member.Incarnation,
                ClusterId = member.ClusterId,
            }),
        },
        Move = Move?.Encode(),
        CancelReason = CancelReason,
        ConfirmedBy = ConfirmedBy,
        IsCopy = IsCopy,
        PendingFor = PendingFor,
        Generations = { Generations },
        IsReplaced = IsReplaced,
        AcceptedLoss = AcceptedLoss is null ? null : new() { Slots = AcceptedLoss.ToString(), TimeMs = AcceptedAtMs },
    };
}
