// SPDX-License-Identifier: Apache-2.0
import com.sun.source.tree.ClassTree;
import com.sun.source.tree.CompilationUnitTree;
import com.sun.source.tree.MethodTree;
import com.sun.source.tree.ModifiersTree;
import com.sun.source.tree.Tree;
import com.sun.source.tree.VariableTree;
import com.sun.source.util.JavacTask;
import java.io.IOException;
import java.nio.charset.StandardCharsets;
import java.util.HashMap;
import java.util.Map;
import java.util.Set;
import java.util.stream.Collectors;
import javax.lang.model.element.Modifier;
import javax.tools.JavaCompiler;
import javax.tools.StandardJavaFileManager;
import javax.tools.ToolProvider;

/**
 * Prints the public classes of some source files, with their public and protected members. A line has the class, the
 * member, and whether it overrides. The files are only parsed, so no dependency is needed.
 */
public final class JavaNames {
    /** Top-level classes by their simple names, for inherited members. */
    private static final Map<String, ClassTree> CLASSES = new HashMap<>();

    private JavaNames() {
    }

    public static void main(String[] paths) throws IOException {
        JavaCompiler compiler = ToolProvider.getSystemJavaCompiler();
        StandardJavaFileManager files = compiler.getStandardFileManager(null, null, StandardCharsets.UTF_8);
        JavacTask task = (JavacTask) compiler.getTask(null, files, null, null, null, files.getJavaFileObjects(paths));
        Map<String, ClassTree> named = new HashMap<>();
        for (CompilationUnitTree unit : task.parse()) {
            for (Tree tree : unit.getTypeDecls()) {
                if (tree instanceof ClassTree type) {
                    CLASSES.put(type.getSimpleName().toString(), type);
                    named.put(unit.getPackageName() + "." + type.getSimpleName(), type);
                }
            }
        }
        named.forEach((name, type) -> {
            if (isVisible(type.getModifiers(), false)) {
                printClass(name, type);
            }
        });
    }

    private static void printClass(String name, ClassTree type) {
        print(name, "class", false);
        for (ClassTree one = type; one != null; one = CLASSES.get(plain(one.getExtendsClause()))) {
            one.getImplementsClause().forEach(parent -> print(name, "is " + plain(parent), false));
            if (one.getExtendsClause() != null && !CLASSES.containsKey(plain(one.getExtendsClause()))) {
                print(name, "is " + plain(one.getExtendsClause()), false);
            }
            for (Tree member : one.getMembers()) {
                printMember(name, member, one.getKind() == Tree.Kind.INTERFACE);
            }
        }
    }

    private static void printMember(String owner, Tree member, boolean inInterface) {
        if (member instanceof ClassTree type && isVisible(type.getModifiers(), inInterface)) {
            printClass(owner + "." + type.getSimpleName(), type);
        } else if (member instanceof VariableTree field && isVisible(field.getModifiers(), inInterface)) {
            print(owner, field.getName().toString(), false);
        } else if (member instanceof MethodTree method && isVisible(method.getModifiers(), inInterface)) {
            String arguments = method.getParameters().stream()
                .map(argument -> plain(argument.getType())).collect(Collectors.joining(", "));
            String signature = plain(method.getReturnType()) + " " + method.getName() + "(" + arguments + ")";
            print(owner, signature.trim(), method.getModifiers().toString().contains("@Override"));
        }
    }

    private static boolean isVisible(ModifiersTree modifiers, boolean inInterface) {
        Set<Modifier> flags = modifiers.getFlags();
        return flags.contains(Modifier.PUBLIC) || flags.contains(Modifier.PROTECTED)
            || inInterface && !flags.contains(Modifier.PRIVATE);
    }

    /** A type without its package and its type arguments. */
    private static String plain(Tree type) {
        return type == null ? "" : type.toString().replaceAll("<.*>", "").replaceAll("\\w+\\.(?=\\w)", "");
    }

    private static void print(String owner, String member, boolean overrides) {
        System.out.println(owner + "\t" + member + "\t" + overrides);
    }
}
