namespace KvStore.Storage.Types;

/// <summary>A place on the earth, in degrees.</summary>
internal readonly record struct GeoPoint(double Longitude, double Latitude)
{
    /// <summary>
    /// How many bits of a score each of the two has. They take turns, so what is near has a similar score.
    /// </summary>
    public const int Steps = 26;

    public const double MaxLongitude = 180;
    public const double MaxLatitude = 85.05112878; // As on the maps of the web.
    public const double EarthRadiusMeters = 6_372_797.560856; // In metres.

    private const string Base32 = "0123456789bcdefghjkmnpqrstuvwxyz";

    public bool IsValid => Math.Abs(Longitude) <= MaxLongitude && Math.Abs(Latitude) <= MaxLatitude;

    public ulong Score => Interleave(MaxLatitude);

    /// <summary>The middle of the cell that a score stands for.</summary>
    public static GeoPoint FromScore(double score)
    {
        var (west, south, east, north) = GetCellBounds(
            // As C has it on most machines.
            score < 0 ? (ulong)(long)score : score < ulong.MaxValue ? (ulong)score : 0, Steps);
        return new GeoPoint(Math.Min((west + east) / 2, MaxLongitude), Math.Min((south + north) / 2, MaxLatitude));
    }

    /// <summary>Whether a score stands for one, and not for what lies beyond the map.</summary>
    public static bool IsValidScore(double score) =>
        score < 1UL << (2 * Steps)
        || (GetCellBounds((ulong)score, Steps) is var (west, south, _, _)
            && west <= MaxLongitude
            && south <= MaxLatitude);

    /// <summary>The borders of a cell whose number has some of the steps of a score.</summary>
    public static (double West, double South, double East, double North) GetCellBounds(ulong cell, int steps)
    {
        var x = 0UL;
        var y = 0UL;
        var size = (double)(1UL << steps);
        for (var i = 0; i < 32; i++)
        {
            x |= ((cell >> ((2 * i) + 1)) & 1) << i;
            y |= ((cell >> (2 * i)) & 1) << i;
        }

        return (At(x, MaxLongitude), At(y, MaxLatitude), At(x + 1, MaxLongitude), At(y + 1, MaxLatitude));

        double At(ulong place, double max) => -max + (place / size * (2 * max));
    }

    /// <summary>The way over the surface, in metres.</summary>
    public double DistanceTo(GeoPoint other)
    {
        const double Radian = Math.PI / 180;
        var latitude = Latitude * Radian;
        var otherLatitude = other.Latitude * Radian;
        var u = Math.Sin((otherLatitude - latitude) / 2);
        var v = Math.Sin(((other.Longitude * Radian) - (Longitude * Radian)) / 2);
        return v == 0 ? EarthRadiusMeters * Math.Abs(otherLatitude - latitude)
            : 2 * EarthRadiusMeters
                * Math.Asin(Math.Sqrt((u * u) + (Math.Cos(latitude) * Math.Cos(otherLatitude) * v * v)));
    }

    /// <summary>The geohash that other programs know, which reaches to the poles.</summary>
    public string ToGeohash()
    {
        var bits = Interleave(latitudeMax: 90);
        var signs = Enumerable.Range(1, 10).Select(i => Base32[(int)(bits >> ((2 * Steps) - (5 * i))) & 31]);
        return $"{string.Concat(signs)}0"; // Two bits are left for the last sign, and not told.
    }

    private ulong Interleave(double latitudeMax)
    {
        var x = Place(Longitude, MaxLongitude);
        var y = Place(Latitude, latitudeMax);
        var bits = 0UL;
        for (var i = 0; i <= Steps; i++) // What lies on the last border has one more bit.
        {
            bits |= (((x >> i) & 1) << ((2 * i) + 1)) | (((y >> i) & 1) << (2 * i));
        }

        return bits;

        static ulong Place(double degrees, double max) =>
            (ulong)((degrees + max) / (2 * max) * (1UL << Steps));
    }
}

/// <summary>A circle or a rectangle on the earth.</summary>
/// <param name="Width">In metres, as the height; both are the diameter of a circle.</param>
internal sealed record GeoArea(GeoPoint Center, double Width, double Height, bool IsCircle)
{
    public bool Contains(GeoPoint point) => IsCircle ? Center.DistanceTo(point) <= Width / 2
        : Center.DistanceTo(Center with { Latitude = point.Latitude }) <= Height / 2
            && point.DistanceTo(point with { Longitude = Center.Longitude }) <= Width / 2;

    /// <summary>The scores that its points may have; those of others may be among them.</summary>
    public List<(ulong From, ulong End)> GetScoreRanges()
    {
        var up = Math.Min(double.RadiansToDegrees(Height / 2 / GeoPoint.EarthRadiusMeters), 90);
        var south = Center.Latitude - up;
        var north = Center.Latitude + up;
        var nearestToPole = Math.Min(Math.Max(-south, north), 90);

        // There the meridians are closest to each other.
        var turn = Math.Sin(Math.Min(Width / 4 / GeoPoint.EarthRadiusMeters, Math.PI / 2))
            / Math.Cos(double.DegreesToRadians(nearestToPole));
        var aside = turn < 1 ? 2 * double.RadiansToDegrees(Math.Asin(turn)) : GeoPoint.MaxLongitude;
        // The last borders.
        var ranges =
            new List<(ulong From, ulong End)> { (1UL << (2 * GeoPoint.Steps), 1UL << (2 * (GeoPoint.Steps + 1))) };
        Add(cell: 0, steps: 0);
        return ranges;

        // Cells that are not larger than the area, and not much smaller.
        void Add(ulong cell, int steps)
        {
            var borders = GeoPoint.GetCellBounds(cell, steps);
            var away = Math.Abs(((borders.West + borders.East) / 2) - Center.Longitude);
            away = Math.Min(away, 360 - away) - ((borders.East - borders.West) / 2);
            if (away > aside || borders.South > north || borders.North < south)
            {
                return;
            }

            if (steps == GeoPoint.Steps || borders.East - borders.West <= aside || borders.North - borders.South <= up)
            {
                var shift = 2 * (GeoPoint.Steps - steps);
                ranges.Add((cell << shift, (cell + 1) << shift));
                return;
            }

            for (var part = 0UL; part < 4; part++)
            {
                Add((cell << 2) | part, steps + 1);
            }
        }
    }
}
