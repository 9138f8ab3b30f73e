// SPDX-License-Identifier: Apache-2.0
package chxa.client;

import java.util.ArrayList;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.regex.Matcher;
import java.util.regex.Pattern;

/**
 * The type of a place within a value of JSON. It is {@code Dynamic} where ClickHouse infers one, and {@code String}
 * where the type does not matter. Use by one thread.
 */
final class JsonPlaces {
    static final ClickHouseType TEXT = ClickHouseType.parse("String");
    private static final ClickHouseType INFERRED = ClickHouseType.parse("Dynamic");
    private static final Pattern TYPED_PATH =
        Pattern.compile("(?s)(?!SKIP )(`(?:[^`\\\\]|\\\\.)*+`|[\\w.]++) ([^=].*)");
    private static final Pattern TIME_TYPE = Pattern.compile("\\bDateTime(64)?\\b(\\([^)]*\\))?");

    private final Map<String, Map<String, ClickHouseType>> paths = new HashMap<>(); // by definition, then by key

    ClickHouseType element(ClickHouseType type, int index) {
        int place = type.name().equals("Array") ? 0 : type.name().equals("Tuple") ? index : -1;
        return place >= 0 && place < type.types().size() ? type.types().get(place) : other(type);
    }

    ClickHouseType member(ClickHouseType type, String key) {
        switch (type.name()) {
        case "Map":
            return type.types().get(1);
        case "Tuple":
            return element(type, type.fieldNames().indexOf(key));
        case "JSON":
        case "Dynamic":
            return paths.computeIfAbsent(type.toString(), JsonPlaces::typedPaths).getOrDefault(key, INFERRED);
        default:
            return other(type);
        }
    }

    private static ClickHouseType other(ClickHouseType type) {
        boolean infers = type.name().equals("JSON") || type.name().equals("Dynamic");
        boolean hasTimes = type.contains("DateTime") || type.contains("DateTime64");
        return infers || type.name().equals("Variant") && hasTimes ? INFERRED : TEXT;
    }

    /**
     * By key: the paths of {@code JSON(a.b DateTime)}, and the objects on the way, as {@code Dynamic(b DateTime)}. A
     * time becomes a {@code Variant} of itself, because in both only a text stands for a time.
     */
    private static Map<String, ClickHouseType> typedPaths(String definition) {
        Map<String, ClickHouseType> types = new HashMap<>();
        Map<String, List<String>> objects = new HashMap<>();
        int open = definition.indexOf('(');
        String arguments = open < 0 ? "" : definition.substring(open + 1, definition.length() - 1);
        for (String argument : SqlText.split(arguments)) {
            Matcher typed = TYPED_PATH.matcher(argument);
            if (!typed.matches()) {
                continue;
            }
            String path = SqlText.bare(typed.group(1));
            Matcher times = TIME_TYPE.matcher(typed.group(2));
            types.put(path, times.find() ? ClickHouseType.parse(times.replaceAll("Variant($0)")) : TEXT);
            for (int dot = path.indexOf('.'); dot >= 0; dot = path.indexOf('.', dot + 1)) {
                objects.computeIfAbsent(path.substring(0, dot), key -> new ArrayList<>())
                    .add(ChxaClient.quote(path.substring(dot + 1)) + " " + typed.group(2));
            }
        }
        objects.forEach((key, inner) ->
            types.putIfAbsent(key, ClickHouseType.parse("Dynamic(" + String.join(", ", inner) + ")")));
        return types;
    }
}
