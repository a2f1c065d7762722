using KvStore.Storage;

namespace KvStore.Tests.Redis;

/// <summary>The geospatial commands.</summary>
public sealed class GeoTests
{
    /// <summary>A <see cref="ReplyTable"/> that <see cref="CommandTests"/> runs.</summary>
    public const string Replies = """
        GEOADD g 13.361389 38.115556 Palermo 15.087269 37.502669 Catania → :2
        GEOADD g NX CH 13 38 Palermo 12.758489 38.788135 edge1 → :1
        GEOADD g XX 17.24151 38.788135 edge2 → :0
        GEOADD g 17.24151 38.788135 edge2 → :1
        GEOADD g 200 0 x → -ERR invalid longitude,latitude pair 200.000000,0.000000
        GEOADD g x 0 x → -ERR value is not a valid float
        GEOADD g 1 1 → -ERR wrong number of arguments for 'geoadd' command
        GEOADD g NX XX 1 1 x → -ERR syntax error
        GEOADD g INCR 1 1 x → -ERR syntax error
        ZSCORE g Palermo → $16 3479099956230698
        GEOPOS none a → *1 *-1
        GEOHASH g Palermo Catania none → *3 $11 sqc8b49rny0 $11 sqdtr74hyu0 $-1
        GEODIST g Palermo Catania → $11 166274.1516
        GEODIST g Palermo Catania km → $8 166.2742
        GEODIST g Palermo Catania mi → $8 103.3182
        GEODIST g Palermo Catania cm → -ERR unsupported unit provided. please use M, KM, FT, MI
        GEODIST g Palermo none → $-1
        GEOSEARCH g FROMLONLAT 15 37 BYRADIUS 200 km ASC → *2 $7 Catania $7 Palermo
        GEOSEARCH g FROMLONLAT 15 37 BYRADIUS 200 km DESC WITHDIST
            → *2 *2 $7 Palermo $8 190.4424 *2 $7 Catania $7 56.4413
        GEOSEARCH g FROMLONLAT 15 37 BYBOX 400 400 km COUNT 1 WITHDIST WITHHASH
            → *1 *3 $7 Catania $7 56.4413 :3479447370796909
        GEOSEARCH g FROMMEMBER Catania BYBOX 400 400 km COUNT 2 → *2 $7 Catania $7 Palermo
        GEORADIUS g 15 37 200 km WITHDIST COUNT 1 → *1 *2 $7 Catania $7 56.4413
        GEORADIUSBYMEMBER g Catania 200 km ASC → *2 $7 Catania $7 Palermo
        GEORADIUS g 15 37 200 km STORE r → :2
        ZSCORE r Palermo → $16 3479099956230698
        GEORADIUSBYMEMBER g Catania 200 km COUNT 1 STOREDIST r → :1
        ZRANGE r 0 -1 WITHSCORES → *2 $7 Catania $1 0
        GEORADIUSBYMEMBER g Palermo 1 km STOREDIST first STORE r → :1
        ZSCORE r Palermo → $16 3479099956230698
        GEORADIUSBYMEMBER g Palermo 1 km STORE first STOREDIST r → :1
        ZSCORE r Palermo → $1 0
        EXISTS first → :0
        GEORADIUS g 15 37 200 km STORE r WITHDIST
            → -ERR STORE option in GEORADIUS is not compatible with WITHDIST, WITHHASH and WITHCOORD options
        GEORADIUS_RO g 15 37 200 km STORE r → -ERR syntax error
        GEOSEARCH g FROMMEMBER Catania BYRADIUS 0 m → *1 $7 Catania
        GEOSEARCH g FROMMEMBER none BYRADIUS 1 m → -ERR could not decode requested zset member
        GEOSEARCH none FROMMEMBER none BYRADIUS 1 m → *0
        GEOSEARCH g FROMMEMBER Catania BYRADIUS 1 m COUNT 0 → -ERR COUNT must be > 0
        GEOSEARCH g FROMMEMBER Catania BYRADIUS 1 m ANY → -ERR the ANY argument requires COUNT argument
        GEOSEARCH g FROMMEMBER Catania BYRADIUS -1 m → -ERR radius cannot be negative
        GEOSEARCH g FROMMEMBER Catania BYRADIUS x m → -ERR need numeric radius
        GEOSEARCH g FROMMEMBER Catania BYRADIUS 1 x → -ERR unsupported unit provided. please use M, KM, FT, MI
        GEOSEARCH g FROMMEMBER Catania ASC ASC ASC
            → -ERR exactly one of BYRADIUS and BYBOX can be specified for GEOSEARCH
        GEOSEARCH g BYRADIUS 1 m ASC ASC → -ERR exactly one of FROMMEMBER or FROMLONLAT can be specified for GEOSEARCH
        GEOSEARCH g FROMMEMBER Catania FROMLONLAT 1 1 BYRADIUS 1 m → -ERR syntax error
        GEOSEARCH g FROMMEMBER Catania BYRADIUS 1 m BYBOX 1 1 m → -ERR syntax error
        GEOSEARCHSTORE d g FROMLONLAT 15 37 BYRADIUS 200 km → :2
        ZRANGE d 0 -1 → *2 $7 Palermo $7 Catania
        GEOSEARCHSTORE d g FROMLONLAT 15 37 BYRADIUS 200 km STOREDIST → :2
        ZCARD d → :2
        GEOSEARCHSTORE d none FROMLONLAT 15 37 BYRADIUS 200 km → :0
        EXISTS d → :0
        """;

    [Fact]
    public void A_search_anywhere_on_the_map_finds_the_same_members_as_a_linear_scan()
    {
        var random = new Random(1);
        using var store = new CommandHarness();
        var points = Enumerable.Range(0, 1_000)
            .Select(_ => new GeoPoint((random.NextDouble() * 360) - 180, (random.NextDouble() * 170) - 85))
            .ToList();
        var members = points.SelectMany((point, i) =>
            new[] { Format(point.Longitude), Format(point.Latitude), $"{i}" });
        store.Run(["GEOADD", "g", .. members]);

        // A stored point is rounded to the center of its geohash cell.
        var storedPoints = points.ConvertAll(point => GeoPoint.FromScore(point.Score));
        for (var i = 0; i < 300; i++)
        {
            var center = points[i];
            var width = Math.Pow(10, 3 + (random.NextDouble() * 4.5));
            var isCircle = i % 2 == 0;
            var area = new GeoArea(center, width, isCircle ? width : width / 3, isCircle);
            string[] shape = isCircle
                ? ["BYRADIUS", Format(width / 2), "m"]
                : ["BYBOX", Format(width), Format(width / 3), "m"];

            var reply = store.Execute(
                ["GEOSEARCH", "g", "FROMLONLAT", Format(center.Longitude), Format(center.Latitude), .. shape]);

            var expected = Enumerable.Range(0, points.Count).Where(j => area.Contains(storedPoints[j]));
            Assert.Equal(expected.Select(j => $"{j}").Order(), reply.AsStrings().Order());
        }
    }

    private static string Format(double number) => number.ToString(CultureInfo.InvariantCulture);
}
