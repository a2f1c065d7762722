namespace KvStore.Storage;

/// <summary>The circle or box that a geo search covers.</summary>
/// <param name="Width">The width of a box or the diameter of a circle, in meters.</param>
/// <param name="Height">The height of a box or the diameter of a circle, in meters.</param>
public sealed record GeoArea(GeoPoint Center, double Width, double Height, bool IsCircle)
{
    /// <summary>Returns whether a point lies within the area.</summary>
    public bool Contains(GeoPoint point)
    {
        if (IsCircle)
        {
            return Center.DistanceTo(point) <= Width / 2;
        }

        return Center.DistanceTo(Center with { Latitude = point.Latitude }) <= Height / 2
            && point.DistanceTo(point with { Longitude = Center.Longitude }) <= Width / 2;
    }

    /// <summary>
    /// Returns half-open score ranges that together cover the area. They also cover points outside it, so callers must
    /// filter with <see cref="Contains"/>.
    /// </summary>
    public List<(ulong From, ulong End)> GetScoreRanges()
    {
        // The half-extents of the area's bounding box, in degrees.
        var latitudeDelta = Math.Min(double.RadiansToDegrees(Height / 2 / GeoPoint.EarthRadiusMeters), 90);
        var south = Center.Latitude - latitudeDelta;
        var north = Center.Latitude + latitudeDelta;

        // The area spans the most longitude on the side nearest a pole, where the meridians are closest together.
        var extremeLatitude = Math.Min(Math.Max(-south, north), 90);
        var sine = Math.Sin(Math.Min(Width / 4 / GeoPoint.EarthRadiusMeters, Math.PI / 2))
            / Math.Cos(double.DegreesToRadians(extremeLatitude));
        var longitudeDelta = sine < 1 ? 2 * double.RadiansToDegrees(Math.Asin(sine)) : GeoPoint.MaxLongitude;

        // Points exactly at the maximum longitude or latitude have scores beyond the regular cells.
        var ranges = new List<(ulong From, ulong End)>
        {
            (1UL << (2 * GeoPoint.Steps), 1UL << (2 * (GeoPoint.Steps + 1))),
        };
        AddCell(cell: 0, steps: 0);
        return ranges;

        // Descends the geohash quadtree until the cells that intersect the bounding box are about half its size.
        void AddCell(ulong cell, int steps)
        {
            var bounds = GeoPoint.GetCellBounds(cell, steps);
            var cellWidth = bounds.East - bounds.West;
            var centerOffset = Math.Abs(((bounds.West + bounds.East) / 2) - Center.Longitude);
            var longitudeGap = Math.Min(centerOffset, 360 - centerOffset) - (cellWidth / 2);
            if (longitudeGap > longitudeDelta || bounds.South > north || bounds.North < south)
            {
                return;
            }

            if (steps == GeoPoint.Steps || cellWidth <= longitudeDelta || bounds.North - bounds.South <= latitudeDelta)
            {
                var shift = 2 * (GeoPoint.Steps - steps);
                ranges.Add((cell << shift, (cell + 1) << shift));
                return;
            }

            for (var quadrant = 0UL; quadrant < 4; quadrant++)
            {
                AddCell((cell << 2) | quadrant, steps + 1);
            }
        }
    }
}
