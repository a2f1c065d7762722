namespace KvStore.Search;

/// <summary>Computes one value from the rows of a group: a <c>REDUCE</c> clause.</summary>
internal abstract class Reducer
{
    public abstract PropertyValue Result { get; }

    /// <summary>Parses a reducer's arguments, and returns what creates an instance for each group.</summary>
    /// <param name="name">In upper case.</param>
    /// <param name="readProperty">Reads the name of a property, and finds it.</param>
    public static Func<Reducer> Parse(string name, ArgumentReader arguments, Func<ArgumentReader, SortKey> readProperty)
    {
        var create = name switch
        {
            "COUNT" => () => new Counter(),
            "SUM" => OfNumbers(numbers => numbers.Count == 0 ? double.NaN : numbers.Sum),
            "AVG" => OfNumbers(numbers => numbers.Sum / numbers.Count),
            "MIN" => OfNumbers(numbers => numbers.Min),
            "MAX" => OfNumbers(numbers => numbers.Max),
            "STDDEV" => OfNumbers(numbers => numbers.StandardDeviation),
            "COUNT_DISTINCT" or "COUNT_DISTINCTISH" => OfDistinctValues(values => values.Length),
            "TOLIST" => OfDistinctValues(PropertyValue.List),
            "QUANTILE" => Quantile(ReadPosition(), arguments.ReadNumber(max: 1)),
            "RANDOM_SAMPLE" => RandomSample(ReadPosition(), arguments.ReadInteger(max: int.MaxValue)),
            "FIRST_VALUE" => FirstValue(ReadPosition()),
            _ => throw new CommandException($"No such reducer: {name}"),
        };
        return arguments.HasMore ? throw arguments.Fail($"{name} has too many arguments") : create;

        int ReadPosition() => readProperty(arguments).Property;

        Func<Reducer> OfNumbers(Func<Statistics, double> select)
        {
            var property = ReadPosition();
            return () => new Statistics(property, select);
        }

        Func<Reducer> OfDistinctValues(Func<PropertyValue[], PropertyValue> finish)
        {
            var property = ReadPosition();
            return () => new Collector(property, isDistinct: true, finish);
        }

        Func<Reducer> FirstValue(int property)
        {
            var by = arguments.TryRead("BY")
                ? readProperty(arguments) with { IsDescending = !arguments.TryRead("ASC") && arguments.TryRead("DESC") }
                : null;
            return () => new First(property, by);
        }

        static Func<Reducer> Quantile(int property, double fraction) =>
            () => new Collector(property, isDistinct: false, values => GetQuantile(values, fraction));

        static Func<Reducer> RandomSample(int property, long size) => () => new Reservoir(property, size);
    }

    public abstract void Add(PropertyValue[] row, Meter meter);

    // The nearest rank, among the values that are numbers.
    private static PropertyValue GetQuantile(PropertyValue[] values, double fraction)
    {
        var numbers = values.Select(value => value.ToNumber()).OfType<double>().Order().ToList();
        return numbers.Count == 0 ? double.NaN : numbers[Math.Max(0, (int)Math.Ceiling(fraction * numbers.Count) - 1)];
    }

    private sealed class Counter : Reducer
    {
        private long _count;

        public override PropertyValue Result => _count;

        public override void Add(PropertyValue[] row, Meter meter) => _count++;
    }

    private sealed class Statistics(int property, Func<Statistics, double> select) : Reducer
    {
        private double _mean;
        private double _squaredDeviations;

        public long Count { get; private set; }

        public double Sum { get; private set; }

        public double Min { get; private set; } = double.PositiveInfinity;

        public double Max { get; private set; } = double.NegativeInfinity;

        /// <summary>That of a sample, by Welford's method.</summary>
        public double StandardDeviation => Count < 2 ? 0 : Math.Sqrt(_squaredDeviations / (Count - 1));

        public override PropertyValue Result => select(this);

        public override void Add(PropertyValue[] row, Meter meter)
        {
            if (row[property].ToNumber() is not { } number)
            {
                return;
            }

            var deviation = number - _mean;
            Count++;
            Sum += number;
            Min = Math.Min(Min, number);
            Max = Math.Max(Max, number);
            _mean += deviation / Count;
            _squaredDeviations += deviation * (number - _mean);
        }
    }

    private sealed class Collector(int property, bool isDistinct, Func<PropertyValue[], PropertyValue> finish) : Reducer
    {
        private readonly List<PropertyValue> _values = [];
        private readonly HashSet<PropertyValue>? _distinct = isDistinct ? [] : null;

        public override PropertyValue Result => finish([.. _values]);

        public override void Add(PropertyValue[] row, Meter meter)
        {
            foreach (var value in row[property].Items ?? [row[property]])
            {
                meter.Charge(200 + value.Bytes);
                if (value.HasValue && _distinct?.Contains(value) != true)
                {
                    meter.Retain(2 * value.Bytes);
                    _values.Add(value.Detach());
                    _distinct?.Add(_values[^1]);
                }
            }
        }
    }

    private sealed class Reservoir(int property, long size) : Reducer
    {
        private readonly List<PropertyValue> _sample = [];
        private long _count;

        public override PropertyValue Result => PropertyValue.List([.. _sample]);

        public override void Add(PropertyValue[] row, Meter meter)
        {
            foreach (var value in (row[property].Items ?? [row[property]]).Where(value => value.HasValue))
            {
                meter.Charge(200 + value.Bytes);
                if (++_count <= size)
                {
                    meter.Retain(value.Bytes);
                    _sample.Add(value.Detach());
                }
                else if (Random.Shared.NextInt64(_count) is var place && place < size)
                {
                    meter.Retain(value.Bytes - _sample[(int)place].Bytes);
                    _sample[(int)place] = value.Detach();
                }
            }
        }
    }

    /// <param name="by">The property that decides which row is first; null for the order of the rows.</param>
    private sealed class First(int property, SortKey? by) : Reducer
    {
        private PropertyValue? _value;
        private PropertyValue _sortValue;

        public override PropertyValue Result => _value is { HasValue: true } value ? value : PropertyValue.Null;

        public override void Add(PropertyValue[] row, Meter meter)
        {
            var sortValue = by?.Read(row, meter) ?? default;
            var sign = by is { IsDescending: true } ? -1 : 1;
            var isBefore = sortValue.HasValue
                && (!_sortValue.HasValue || sign * PropertyValue.Compare(sortValue, _sortValue) < 0);
            if (_value is null || isBefore)
            {
                meter.Retain(row[property].Bytes + sortValue.Bytes - (_value?.Bytes ?? 0) - _sortValue.Bytes);
                _value = row[property].Detach();
                _sortValue = sortValue.Detach();
            }
        }
    }
}
