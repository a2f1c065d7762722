using KvStore.Resp;
using KvStore.Storage;
using static KvStore.Commands.CommandFlags;

namespace KvStore.Commands;

/// <summary>
/// The geospatial commands, except for the searches in <see cref="GeoSearchCommands"/>. A geospatial index is a sorted
/// set whose scores are the members' geohashes.
/// </summary>
internal static class GeoCommands
{
    public static DataCommand[] All { get; } =
    [
        new("geoadd", arity: -5, Write | DenyOom, AclCategories.Geo, KeySpec.One(KeyAccess.Write), GeoAdd),
        new("geopos", arity: -2, ReadOnly, AclCategories.Geo, KeySpec.One(KeyAccess.Read),
            (txn, request) => FormatMembers(txn, request, FormatPoint, ifMissing: Reply.NullArray)),
        new("geohash", arity: -2, ReadOnly, AclCategories.Geo, KeySpec.One(KeyAccess.Read),
            (txn, request) => FormatMembers(txn, request, static point => point.ToGeohash(), ifMissing: Reply.Null)),
        new("geodist", arity: -4, ReadOnly, AclCategories.Geo, KeySpec.One(KeyAccess.Read), GeoDist),
    ];

    /// <summary>Parses a longitude and the latitude that follows it.</summary>
    /// <exception cref="CommandException">A coordinate is not a number or is out of range.</exception>
    public static GeoPoint ParsePoint(Arguments request, int index)
    {
        var longitude = SortedSetCommands.ParseScore(request, index);
        var latitude = SortedSetCommands.ParseScore(request, index + 1);
        var point = new GeoPoint(longitude, latitude);
        if (!point.IsValid)
        {
            throw new CommandException(string.Create(
                CultureInfo.InvariantCulture, $"ERR invalid longitude,latitude pair {longitude:F6},{latitude:F6}"));
        }

        return point;
    }

    /// <summary>Parses a unit of distance and returns its length in meters.</summary>
    /// <exception cref="CommandException">The unit is unknown.</exception>
    public static double ParseUnit(Arguments request, int index) => request.GetExcerpt(index).ToUpperInvariant() switch
    {
        "M" => 1,
        "KM" => 1_000,
        "FT" => 0.3048,
        "MI" => 1609.34,
        _ => throw new CommandException("ERR unsupported unit provided. please use M, KM, FT, MI"),
    };

    /// <summary>Converts a point to an array of longitude and latitude.</summary>
    public static Reply FormatPoint(GeoPoint point) =>
        new[] { SortedSetCommands.ToReply(point.Longitude), SortedSetCommands.ToReply(point.Latitude) };

    /// <summary>Converts a distance to a bulk string with four decimal places, as Redis does.</summary>
    public static Reply FormatDistance(double distance) => distance.ToString("F4", CultureInfo.InvariantCulture);

    /// <summary><c>GEOADD key [NX | XX] [CH] longitude latitude member [longitude latitude member ...]</c></summary>
    private static Reply GeoAdd(Transaction txn, Arguments request)
    {
        var options = new RequestOptions(request, 2, "NX", "XX", "CH");
        var argumentCount = request.Count - options.NextIndex;
        CommandException.ThrowIf(argumentCount == 0 || argumentCount % 3 != 0);
        CommandException.ThrowIf(options.Has("NX") && options.Has("XX"));
        var members = new List<ScoredMember>(argumentCount / 3);
        for (var i = options.NextIndex; i < request.Count; i += 3)
        {
            members.Add(new ScoredMember(request[i + 2], ParsePoint(request, i).Score));
        }

        return SortedSetCommands.AddMembers(txn, request[1], members, options);
    }

    /// <summary><c>GEODIST key member1 member2 [M | KM | FT | MI]</c></summary>
    private static Reply GeoDist(Transaction txn, Arguments request)
    {
        CommandException.ThrowIf(request.Count > 5);
        var metersPerUnit = request.Count == 5 ? ParseUnit(request, 4) : 1;
        var set = RedisSortedSet.Find(txn, request[1]);
        if (set?.GetScore(request[2].Span) is not { } from || set.GetScore(request[3].Span) is not { } to)
        {
            return Reply.Null;
        }

        return FormatDistance(GeoPoint.FromScore(from).DistanceTo(GeoPoint.FromScore(to)) / metersPerUnit);
    }

    /// <summary><c>GEOPOS key [member ...]</c>, and likewise <c>GEOHASH</c>.</summary>
    private static Reply FormatMembers(
        Transaction txn, Arguments request, Func<GeoPoint, Reply> format, Reply ifMissing)
    {
        var set = RedisSortedSet.Find(txn, request[1]);
        return Reply.Array(request.Rest.Skip(1).Select(member =>
            set?.GetScore(member.Span) is { } score ? format(GeoPoint.FromScore(score)) : ifMissing));
    }
}
