using KvStore.Resp;
using KvStore.Storage;
using static KvStore.Commands.CommandFlags;

namespace KvStore.Commands;

/// <summary>The commands that search a geospatial index within a circle or a box.</summary>
/// <remarks>
/// All of them accept <c>[ASC | DESC] [COUNT count [ANY]]</c>, and <c>[WITHCOORD] [WITHDIST] [WITHHASH]</c> unless
/// they store the result. Arguments are validated in the same order as in Redis.
/// </remarks>
internal static class GeoSearchCommands
{
    // The argument index of the radius in GEORADIUS and in GEORADIUSBYMEMBER.
    private const int RadiusAfterPoint = 4;
    private const int RadiusAfterMember = 3;

    private static readonly string[] CommonOptions =
        ["COUNT 1", "ANY", "ASC", "DESC", "WITHDIST", "WITHHASH", "WITHCOORD"];

    private static readonly string[] RadiusOptions = [.. CommonOptions, "STORE 1", "STOREDIST 1"];

    private static readonly string[] SearchOptions =
        [.. CommonOptions, "STOREDIST", "FROMMEMBER 1", "FROMLONLAT 2", "BYRADIUS 2", "BYBOX 3"];

    public static DataCommand[] All { get; } =
    [
        new("geosearch", arity: -7, ReadOnly, AclCategories.Geo, KeySpec.One(KeyAccess.Read),
            (txn, request) => Search(txn, request, isStore: false)),
        new("geosearchstore", arity: -8, Write | DenyOom, AclCategories.Geo,
            KeySpec.Range(1, 2, KeyAccess.Write, KeyAccess.Read),
            (txn, request) => Search(txn, request, isStore: true)),
        new("georadius", arity: -6, Write | DenyOom, AclCategories.Geo, CreateKeySpec(RadiusAfterPoint),
            (txn, request) => SearchRadius(txn, request, RadiusAfterPoint, allowsStore: true)),
        new("georadius_ro", arity: -6, ReadOnly, AclCategories.Geo, KeySpec.One(KeyAccess.Read),
            (txn, request) => SearchRadius(txn, request, RadiusAfterPoint, allowsStore: false)),
        new("georadiusbymember", arity: -5, Write | DenyOom, AclCategories.Geo, CreateKeySpec(RadiusAfterMember),
            (txn, request) => SearchRadius(txn, request, RadiusAfterMember, allowsStore: true)),
        new("georadiusbymember_ro", arity: -5, ReadOnly, AclCategories.Geo, KeySpec.One(KeyAccess.Read),
            (txn, request) => SearchRadius(txn, request, RadiusAfterMember, allowsStore: false)),
    ];

    private static KeySpec CreateKeySpec(int radiusIndex)
    {
        return KeySpec.One(KeyAccess.Read).And(FindStoreKeys, KeyAccess.Write);

        IEnumerable<ReadOnlyMemory<byte>> FindStoreKeys(Arguments request) =>
            new RequestOptions(request, radiusIndex + 2, RadiusOptions).All
                .Where(static option => option.Name is "STORE" or "STOREDIST")
                .Select(option => request[option.ArgumentIndex]);
    }

    /// <summary>
    /// <c>GEOSEARCH key FROMMEMBER member | FROMLONLAT longitude latitude BYRADIUS radius unit | BYBOX width height
    /// unit [options]</c>. <c>GEOSEARCHSTORE</c> starts with a destination, and also accepts <c>STOREDIST</c>.
    /// </summary>
    private static Reply Search(Transaction txn, Arguments request, bool isStore)
    {
        var command = request.GetString(0);
        var sourceIndex = isStore ? 2 : 1;
        var set = RedisSortedSet.Find(txn, request[sourceIndex]);
        var options = request.ParseOptions(sourceIndex + 1, SearchOptions);
        CommandException.ThrowIf(options.Has("STOREDIST") && !isStore);
        var destination = isStore ? request[1] : (ReadOnlyMemory<byte>?)null;
        ValidateDestination(destination, options, command);

        var pointIndex = options.ArgumentIndex("FROMLONLAT");
        var point = pointIndex > 0 ? GeoCommands.ParsePoint(request, pointIndex) : (GeoPoint?)null;
        var member = options["FROMMEMBER"];
        CommandException.ThrowIf(point is not null && member is not null);
        CommandException.ThrowIf(
            point is null && member is null,
            $"ERR exactly one of FROMMEMBER or FROMLONLAT can be specified for {command}");

        var radiusIndex = options.ArgumentIndex("BYRADIUS");
        var boxIndex = options.ArgumentIndex("BYBOX");
        CommandException.ThrowIf(radiusIndex > 0 && boxIndex > 0);
        CommandException.ThrowIf(
            radiusIndex == 0 && boxIndex == 0, $"ERR exactly one of BYRADIUS and BYBOX can be specified for {command}");
        var shape = boxIndex > 0 ? ParseBox(request, boxIndex) : ParseCircle(request, radiusIndex);
        return Execute(txn, set, new Query(point, member, shape, options, destination), "geosearchstore");
    }

    /// <summary>
    /// <c>GEORADIUS key longitude latitude radius unit [options] [STORE key | STOREDIST key]</c>.
    /// <c>GEORADIUSBYMEMBER</c> has a member in place of the coordinates. The <c>_RO</c> variants cannot store.
    /// </summary>
    private static Reply SearchRadius(Transaction txn, Arguments request, int radiusIndex, bool allowsStore)
    {
        var set = RedisSortedSet.Find(txn, request[1]);
        var options = request.ParseOptions(radiusIndex + 2, RadiusOptions);
        var destination = options[StoresDistances(options) ? "STOREDIST" : "STORE"];
        CommandException.ThrowIf(destination is not null && !allowsStore);
        ValidateDestination(destination, options, "STORE option in GEORADIUS");
        var point = radiusIndex == RadiusAfterPoint ? GeoCommands.ParsePoint(request, 2) : (GeoPoint?)null;

        // For a missing key, GEORADIUSBYMEMBER does not validate the radius.
        var shape = set is null && point is null ? default : ParseCircle(request, radiusIndex);
        return Execute(txn, set, new Query(point, request[2], shape, options, destination), "georadiusstore");
    }

    // Of STORE and STOREDIST, the later option wins.
    private static bool StoresDistances(RequestOptions options) =>
        options.ArgumentIndex("STOREDIST") > options.ArgumentIndex("STORE");

    // The subject parameter is the command or option that the error message names.
    private static void ValidateDestination(ReadOnlyMemory<byte>? destination, RequestOptions options, string subject)
    {
        if (destination is { } key)
        {
            CommandException.ThrowIf(
                options.Has("WITHDIST") || options.Has("WITHHASH") || options.Has("WITHCOORD"),
                $"ERR {subject} is not compatible with WITHDIST, WITHHASH and WITHCOORD options");
            ArgumentLimits.ThrowIfInvalidKey(key.Span);
        }
    }

    private static Shape ParseCircle(Arguments request, int index)
    {
        var metersPerUnit = GeoCommands.ParseUnit(request, index + 1);
        var radius = ParseLength(request, index, "radius", "ERR radius cannot be negative");
        var diameter = metersPerUnit * (2 * radius);
        return new Shape(diameter, diameter, IsCircle: true, metersPerUnit);
    }

    private static Shape ParseBox(Arguments request, int index)
    {
        const string Negative = "ERR height or width cannot be negative";
        var metersPerUnit = GeoCommands.ParseUnit(request, index + 2);
        var width = ParseLength(request, index, "width", Negative);
        var height = ParseLength(request, index + 1, "height", Negative);
        return new Shape(metersPerUnit * width, metersPerUnit * height, IsCircle: false, metersPerUnit);
    }

    private static double ParseLength(Arguments request, int index, string name, string negativeError)
    {
        var length = SortedSetCommands.ParseScore(request, index, $"ERR need numeric {name}");
        CommandException.ThrowIf(length < 0, negativeError);
        return length;
    }

    private static Reply Execute(Transaction txn, RedisSortedSet? set, Query query, string storeEventName)
    {
        var options = query.Options;
        var count = options.GetInteger("COUNT") ?? int.MaxValue;
        CommandException.ThrowIf(count < 1, "ERR COUNT must be > 0");
        CommandException.ThrowIf(
            options.Has("ANY") && !options.Has("COUNT"), "ERR the ANY argument requires COUNT argument");

        var matches = set is null ? [] : OrderAndLimit(FindMatches(set, query), options, int.CreateSaturating(count));
        if (query.Destination is not { } destination)
        {
            return Reply.Array(matches.Select(match => ToReply(match, query)));
        }

        var members = StoresDistances(options)
            ? matches.Select(match => match.Member with { Score = match.DistanceMeters / query.Shape.MetersPerUnit })
            : matches.Select(match => match.Member);
        return SortedSetCommands.Store(txn, destination, [.. members], storeEventName);
    }

    // Scans the geohash ranges that cover the area, and filters out the members that lie outside it.
    private static IEnumerable<Match> FindMatches(RedisSortedSet set, Query query)
    {
        var center = query.CenterPoint ?? Locate(set, query.CenterMember!.Value);
        var area = new GeoArea(center, query.Shape.WidthMeters, query.Shape.HeightMeters, query.Shape.IsCircle);
        foreach (var (start, end) in area.GetScoreRanges())
        {
            var range = new KeyRange(
                RedisSortedSet.ScoreBound(start, isAfter: false), RedisSortedSet.ScoreBound(end, isAfter: false));
            foreach (var member in set.Scan(range))
            {
                var point = GeoPoint.FromScore(member.Score);
                if (GeoPoint.IsValidScore(member.Score) && area.Contains(point))
                {
                    yield return new Match(member, point, center.DistanceTo(point));
                }
            }
        }
    }

    private static GeoPoint Locate(RedisSortedSet set, ReadOnlyMemory<byte> member) =>
        set.GetScore(member.Span) is { } score
            ? GeoPoint.FromScore(score)
            : throw new CommandException("ERR could not decode requested zset member");

    // ANY stops the scan at the first matches. COUNT without ANY implies ASC, so that it returns the nearest ones.
    private static IEnumerable<Match> OrderAndLimit(IEnumerable<Match> matches, RequestOptions options, int count)
    {
        var isAny = options.Has("ANY");
        if (isAny)
        {
            matches = matches.Take(count);
        }

        if (options.ArgumentIndex("DESC") > options.ArgumentIndex("ASC"))
        {
            return matches.OrderByDescending(match => match.DistanceMeters).Take(count);
        }

        var isAscending = options.Has("ASC") || (count < int.MaxValue && !isAny);
        return isAscending ? matches.OrderBy(match => match.DistanceMeters).Take(count) : matches;
    }

    private static Reply ToReply(Match match, Query query)
    {
        List<Reply> items = [match.Member.Member];
        if (query.Options.Has("WITHDIST"))
        {
            items.Add(GeoCommands.FormatDistance(match.DistanceMeters / query.Shape.MetersPerUnit));
        }

        if (query.Options.Has("WITHHASH"))
        {
            items.Add((long)match.Member.Score);
        }

        if (query.Options.Has("WITHCOORD"))
        {
            items.Add(GeoCommands.FormatPoint(match.Point));
        }

        return items.Count == 1 ? items[0] : items.ToArray();
    }

    /// <summary>The search area's size, and the unit in which the client expects distances.</summary>
    private readonly record struct Shape(double WidthMeters, double HeightMeters, bool IsCircle, double MetersPerUnit);

    /// <summary>A parsed search. Its center is the point or, if there is none, the member.</summary>
    /// <param name="Destination">The key that stores the result, or null to return the result.</param>
    private sealed record Query(
        GeoPoint? CenterPoint,
        ReadOnlyMemory<byte>? CenterMember,
        Shape Shape,
        RequestOptions Options,
        ReadOnlyMemory<byte>? Destination);

    private readonly record struct Match(ScoredMember Member, GeoPoint Point, double DistanceMeters);
}
