using KvStore.Node.Redis.Connection;
using KvStore.Resp;
using KvStore.Storage.Transactions;
using KvStore.Storage.Types;

namespace KvStore.Node.Redis.Commands.Collections;

/// <summary>The commands for places, which are sorted sets: the score says where a member is.</summary>
internal static class GeoCommands
{
    private static readonly string[] WordsBehindRadius =
        ["COUNT 1", "ANY", "ASC", "DESC", "WITHDIST", "WITHHASH", "WITHCOORD", "STORE 1", "STOREDIST 1"];

    public static DataCommand[] All { get; } =
    [
        new("geoadd", -5, "write denyoom", 1, Add),
        new("geopos", -2, "readonly", 1, (keys, request) => Tell(keys, request, Reply.NullArray, ReplyOf)),
        new("geohash", -2, "readonly", 1, (keys, request) =>
            Tell(keys, request, Reply.Null, static point => point.ToGeohash())),
        new("geodist", -4, "readonly", 1, TellDistance),
        new("geosearch", -7, "readonly", 1, (keys, request) => Search(keys, request, keyAt: 1, mayStore: false)),
        new("geosearchstore", -8, "write denyoom", 2, (keys, request) => Search(keys, request, keyAt: 2)),
        .. SearchInRadius("georadius", -6, radiusAt: 4),
        .. SearchInRadius("georadiusbymember", -5, radiusAt: 3),
    ];

    // The first of the two may store what it finds.
    private static DataCommand[] SearchInRadius(string name, int arity, int radiusAt) =>
    [
        new(name, arity, "write denyoom movablekeys", 1, (keys, request) => Search(keys, request, keyAt: 1, radiusAt))
        {
            FindMoreKeys = request => new RequestOptions(request, radiusAt + 2, WordsBehindRadius).All
                .Where(static option => option.Word.StartsWith("STORE", StringComparison.Ordinal))
                .Select(option => request[option.At]),
        },
        new($"{name}_ro", arity, "readonly", 1, (keys, request) =>
            Search(keys, request, keyAt: 1, radiusAt, mayStore: false)),
    ];

    private static Reply Add(Transaction keys, Arguments request)
    {
        var options = new RequestOptions(request, 2, "NX", "XX", "CH");
        var at = options.NextIndex;
        CommandException.ThrowIf(
            at == request.Count || (request.Count - at) % 3 != 0 || (options.Has("NX") && options.Has("XX")));
        return SortedSetCommands.AddAll(
            keys,
            request[1],
            [.. Enumerable.Range(0, (request.Count - at) / 3).Select(i => MemberAt(at + (3 * i)))],
            options);

        ScoredMember MemberAt(int i) => new(request[i + 2], PointAt(request, i).Score);
    }

    private static Reply Tell(Transaction keys, Arguments request, Reply none, Func<GeoPoint, Reply> tell)
    {
        var set = RedisSortedSet.Find(keys, request[1]);
        return Reply.Array(request.Rest.Skip(1).Select(member =>
            set?.GetScore(member.Span) is { } score ? tell(GeoPoint.FromScore(score)) : none));
    }

    private static Reply TellDistance(Transaction keys, Arguments request)
    {
        CommandException.ThrowIf(request.Count > 5);
        var unit = request.Count == 5 ? UnitAt(request, 4) : 1;
        var set = RedisSortedSet.Find(keys, request[1]);
        return set?.GetScore(request[2].Span) is { } from && set.GetScore(request[3].Span) is { } to
            ? ReplyOfDistance(GeoPoint.FromScore(from).DistanceTo(GeoPoint.FromScore(to)) / unit) : Reply.Null;
    }

    // The old commands have the radius at a place of its own, behind the center. The new ones have words for both.
    private static Reply Search(Transaction keys, Arguments request, int keyAt, int radiusAt = 0, bool mayStore = true)
    {
        var isOld = radiusAt > 0;
        var name = request.GetString(0);
        var set = RedisSortedSet.Find(keys, request[keyAt]);
        var options = isOld
            ? request.ParseOptions(radiusAt + 2, WordsBehindRadius)
            : request.ParseOptions(
                keyAt + 1, "COUNT 1", "ANY", "ASC", "DESC", "WITHDIST", "WITHHASH", "WITHCOORD", "STOREDIST",
                "FROMMEMBER 1", "FROMLONLAT 2", "BYRADIUS 2", "BYBOX 3");
        CommandException.ThrowIf((options.Has("STORE") || options.Has("STOREDIST")) && !mayStore);
        var target = keyAt > 1 ? request[1] : isOld ? options["STORE"] ?? options["STOREDIST"] : null;
        CommandException.ThrowIf(
            target is not null && (options.Has("WITHDIST") || options.Has("WITHHASH") || options.Has("WITHCOORD")),
            $"ERR {(isOld ? "STORE option in GEORADIUS" : name)} is not compatible with WITHDIST, WITHHASH and WITHCOORD options");
        CommandException.ThrowIfInvalidKey((target ?? request[keyAt]).Span);

        var centerAt = radiusAt == 4 ? 2 : options.ArgumentIndex("FROMLONLAT");
        var center = centerAt > 0 ? PointAt(request, centerAt) : (GeoPoint?)null;
        var member = radiusAt == 3 ? request[2] : options["FROMMEMBER"];
        CommandException.ThrowIf(center is not null && member is not null);
        CommandException.ThrowIf(
            center is null && member is null,
            $"ERR exactly one of FROMMEMBER or FROMLONLAT can be specified for {name}");

        var radius = isOld ? radiusAt : options.ArgumentIndex("BYRADIUS");
        var box = options.ArgumentIndex("BYBOX");
        CommandException.ThrowIf(radius > 0 && box > 0);
        CommandException.ThrowIf(
            radius + box == 0, $"ERR exactly one of BYRADIUS and BYBOX can be specified for {name}");
        var isNowhere = set is null && radiusAt == 3; // Then nobody asks how far that is.
        var unit = isNowhere ? 1 : UnitAt(request, box > 0 ? box + 2 : radius + 1);
        var width = isNowhere
            ? 0
            : unit * (box > 0 ? LengthAt(request, box, "width") : 2 * LengthAt(request, radius, "radius"));
        var height = box > 0 ? unit * LengthAt(request, box + 1, "height") : width;

        var count = options.GetInteger("COUNT") ?? int.MaxValue;
        CommandException.ThrowIf(count < 1, "ERR COUNT must be > 0");
        CommandException.ThrowIf(
            options.Has("ANY") && !options.Has("COUNT"), "ERR the ANY argument requires COUNT argument");

        var found = set is null ? []
            : Find(
                set,
                new GeoArea(center ?? PointOf(set, member!.Value), width, height, IsCircle: box == 0),
                options,
                count);
        return target is null ? Reply.Array(found.Select(one => Tell(one, options, unit)))
            : SortedSetCommands.Store(keys, target.Value, [.. found.Select(one =>
                options.Has("STOREDIST") ? one.Member with { Score = one.Distance / unit } : one.Member)]);
    }

    // The nearest first, unless the order does not matter.
    private static IEnumerable<Found> Find(RedisSortedSet set, GeoArea area, RequestOptions options, long countMax)
    {
        var found =
            from range in area.GetScoreRanges()
            from member in set.Range(new MemberRange(
                RedisSortedSet.ScoreBound(range.From, false), RedisSortedSet.ScoreBound(range.End, false)))
            let point = GeoPoint.FromScore(member.Score)
            where GeoPoint.IsValidScore(member.Score) && area.Contains(point)
            select new Found(member, point, area.Center.DistanceTo(point));
        var count = (int)Math.Min(countMax, int.MaxValue);
        var isAny = options.Has("ANY");
        found = isAny ? found.Take(count) : found;
        return options.ArgumentIndex("DESC") > options.ArgumentIndex("ASC")
                ? found.OrderByDescending(one => one.Distance).Take(count)
            : options.Has("ASC") || (count < int.MaxValue && !isAny) ? found.OrderBy(one => one.Distance).Take(count)
            : found;
    }

    private static Reply Tell(Found found, RequestOptions options, double unit)
    {
        Reply[] items =
        [
            found.Member.Member,
            .. options.Has("WITHDIST") ? [ReplyOfDistance(found.Distance / unit)] : Array.Empty<Reply>(),
            .. options.Has("WITHHASH") ? [(long)found.Member.Score] : Array.Empty<Reply>(),
            .. options.Has("WITHCOORD") ? [ReplyOf(found.Point)] : Array.Empty<Reply>(),
        ];
        return items.Length == 1 ? items[0] : items;
    }

    private static GeoPoint PointOf(RedisSortedSet set, ReadOnlyMemory<byte> member) =>
        set.GetScore(member.Span) is { } score ? GeoPoint.FromScore(score)
            : throw new CommandException("ERR could not decode requested zset member");

    private static GeoPoint PointAt(Arguments request, int at)
    {
        var point = new GeoPoint(SortedSetCommands.ScoreAt(request, at), SortedSetCommands.ScoreAt(request, at + 1));
        return point.IsValid ? point
            : throw new CommandException(string.Create(
                CultureInfo.InvariantCulture,
                $"ERR invalid longitude,latitude pair {point.Longitude:F6},{point.Latitude:F6}"));
    }

    private static double LengthAt(Arguments request, int at, string name) =>
        SortedSetCommands.ScoreAt(request, at, $"ERR need numeric {name}") is >= 0 and var length ? length
            : throw new CommandException(
                name == "radius" ? "ERR radius cannot be negative" : "ERR height or width cannot be negative");

    // In metres.
    private static double UnitAt(Arguments request, int at) => request.GetString(at).ToUpperInvariant() switch
    {
        "M" => 1,
        "KM" => 1_000,
        "FT" => 0.3048,
        "MI" => 1609.34,
        _ => throw new CommandException("ERR unsupported unit provided. please use M, KM, FT, MI"),
    };

    private static Reply ReplyOf(GeoPoint point) =>
        new[] { Reply.Double(Score.Format(point.Longitude)), Reply.Double(Score.Format(point.Latitude)) };

    private static Reply ReplyOfDistance(double distance) => distance.ToString("F4", CultureInfo.InvariantCulture);

    /// <summary>A member near a place.</summary>
    /// <param name="Distance">In metres.</param>
    private readonly record struct Found(ScoredMember Member, GeoPoint Point, double Distance);
}
