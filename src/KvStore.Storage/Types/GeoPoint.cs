namespace KvStore.Storage;

/// <summary>
/// A coordinate in degrees. As in Redis, a geo member is a sorted set member whose score is a 52-bit geohash: the bits
/// of longitude and latitude interleaved, so that nearby points tend to have nearby scores.
/// </summary>
public readonly record struct GeoPoint(double Longitude, double Latitude)
{
    /// <summary>The precision of a score: the number of bits for each coordinate.</summary>
    internal const int Steps = 26;

    internal const double MaxLongitude = 180;

    /// <summary>The limit of the Web Mercator projection.</summary>
    internal const double MaxLatitude = 85.05112878;

    internal const double EarthRadiusMeters = 6_372_797.560856;

    private const string Base32 = "0123456789bcdefghjkmnpqrstuvwxyz";

    /// <summary>Whether the point is within the range that a score can represent.</summary>
    public bool IsValid => Math.Abs(Longitude) <= MaxLongitude && Math.Abs(Latitude) <= MaxLatitude;

    /// <summary>The 52-bit geohash under which a sorted set stores the point.</summary>
    public ulong Score => Interleave(MaxLatitude);

    /// <summary>Returns the center of the geohash cell that a score denotes.</summary>
    public static GeoPoint FromScore(double score)
    {
        // ZADD can store any score. Convert those out of range as Redis's C cast does on common hardware.
        var cell = score switch
        {
            < 0 => (ulong)(long)score,
            < ulong.MaxValue => (ulong)score,
            _ => 0UL,
        };
        var (west, south, east, north) = GetCellBounds(cell, Steps);
        return new GeoPoint(Math.Min((west + east) / 2, MaxLongitude), Math.Min((south + north) / 2, MaxLatitude));
    }

    /// <summary>Returns false if a score decodes to a cell beyond the maximum longitude or latitude.</summary>
    public static bool IsValidScore(double score)
    {
        if (score < 1UL << (2 * Steps))
        {
            return true;
        }

        var bounds = GetCellBounds((ulong)score, Steps);
        return bounds.West <= MaxLongitude && bounds.South <= MaxLatitude;
    }

    /// <summary>Returns the bounding box of a geohash cell, in degrees.</summary>
    /// <param name="steps">The precision of <paramref name="cell"/>, in bits per coordinate.</param>
    internal static (double West, double South, double East, double North) GetCellBounds(ulong cell, int steps)
    {
        var x = 0UL;
        var y = 0UL;
        for (var i = 0; i < 32; i++)
        {
            x |= ((cell >> ((2 * i) + 1)) & 1) << i;
            y |= ((cell >> (2 * i)) & 1) << i;
        }

        var cellsPerAxis = (double)(1UL << steps);
        return (
            ToDegrees(x, MaxLongitude),
            ToDegrees(y, MaxLatitude),
            ToDegrees(x + 1, MaxLongitude),
            ToDegrees(y + 1, MaxLatitude));

        double ToDegrees(ulong offset, double max) => -max + (offset / cellsPerAxis * (2 * max));
    }

    /// <summary>Returns the great-circle distance in meters, by the haversine formula.</summary>
    public double DistanceTo(GeoPoint other)
    {
        const double RadiansPerDegree = Math.PI / 180;
        var latitude = Latitude * RadiansPerDegree;
        var otherLatitude = other.Latitude * RadiansPerDegree;
        var u = Math.Sin((otherLatitude - latitude) / 2);
        var v = Math.Sin(((other.Longitude * RadiansPerDegree) - (Longitude * RadiansPerDegree)) / 2);
        if (v == 0)
        {
            return EarthRadiusMeters * Math.Abs(otherLatitude - latitude);
        }

        var haversine = (u * u) + (Math.Cos(latitude) * Math.Cos(otherLatitude) * v * v);
        return 2 * EarthRadiusMeters * Math.Asin(Math.Sqrt(haversine));
    }

    /// <summary>Returns the standard 11-character geohash, which unlike a score covers latitudes up to 90°.</summary>
    public string ToGeohash()
    {
        var bits = Interleave(maxLatitude: 90);
        var characters = Enumerable.Range(1, 10).Select(i => Base32[(int)(bits >> ((2 * Steps) - (5 * i))) & 31]);

        // Only two bits remain for the last character. Redis always writes it as 0.
        return $"{string.Concat(characters)}0";
    }

    private static ulong Quantize(double degrees, double max) => (ulong)((degrees + max) / (2 * max) * (1UL << Steps));

    private ulong Interleave(double maxLatitude)
    {
        var x = Quantize(Longitude, MaxLongitude);
        var y = Quantize(Latitude, maxLatitude);
        var bits = 0UL;

        // A coordinate exactly at its maximum quantizes to 2^Steps, which needs one more bit.
        for (var i = 0; i <= Steps; i++)
        {
            bits |= (((x >> i) & 1) << ((2 * i) + 1)) | (((y >> i) & 1) << (2 * i));
        }

        return bits;
    }
}
